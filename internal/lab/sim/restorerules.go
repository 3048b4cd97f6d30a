package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/operator/recovery"
)

// The rules of basics see that a lost effect comes back once and in order, and that nobody else gets a repeat. This file
// tells them what a restore excuses, and checks the alarm and the reports of recover.

const (
	restoredCause = "subscription_restored"
	restoredCheck = "subscription.restored"
	awaitsRepair  = "waits for a repair" // as the overview and doctor say

	alarmWithin  = time.Minute // of a subscriber's return
	reopenWithin = time.Minute // of a recover
)

// lostIn reports whether such a loss has taken a reader's effect of an event.
func (w *world) lostIn(r *reader, e *event, such func(*loss) bool) bool {
	return slices.ContainsFunc(w.losses(), func(l *loss) bool {
		return slices.ContainsFunc(l.effects, func(x lostEffect) bool { return x.reader == r && x.event == e }) && such(l)
	})
}

// lostInOrBefore is like lostIn. But a later restore counts too, since it takes the place of an unfinished repair.
func (w *world) lostInOrBefore(r *reader, e *event, such func(*loss) bool) bool {
	return w.lostIn(r, e, func(first *loss) bool {
		return slices.ContainsFunc(w.losses(), func(l *loss) bool { return (l == first || slices.Contains(l.replaces, first)) && such(l) })
	})
}

// mayStayLost reports whether no recovery can bring an effect back. If that is because the event was purged, one of the
// reports must say so before the repair ends.
func (w *world) mayStayLost(r *reader, e *event) bool {
	expired := func(l *loss) bool {
		return cmp.Or(l.reopened, time.Now()).Sub(e.committed) >= w.settings.duration("retention")
	}
	return w.lostIn(r, e, func(l *loss) bool { return !l.provable }) || w.lostInOrBefore(r, e, func(l *loss) bool {
		return expired(l) && (!l.closed || slices.Contains(l.purged, r.name))
	})
}

// waitsForRecover returns why a restore keeps an event from a reader, or "".
func (w *world) waitsForRecover(r *reader, e *event) string {
	if w.lostInOrBefore(r, e, (*loss).awaitsRecover) {
		return "was lost in a restore"
	}
	return ""
}

// mayBeOvertaken reports whether newer events may have had their effects before a lost one. After a late recover, one of
// the reports must say so before the repair is complete. A reader that must wait has no such excuse.
func (w *world) mayBeOvertaken(f *facts, r *reader, e *event) bool {
	return w.mayStayLost(r, e) || w.lostInOrBefore(r, e, func(l *loss) bool {
		return w.mayLoseOrder(f, l, r) && (!l.closed || slices.Contains(l.outOfOrder, r.name))
	})
}

// unrepaired returns the span from the restore to recover.
func (l *loss) unrepaired() span { return span{from: l.at, to: l.recovered} }

// processes lists the settings of the handlers' processes that have run between the restore and recover.
func (l *loss) processes(f *facts) []settings {
	list := slices.Clone(l.running)
	for _, s := range f.launches {
		if !s.began.Before(l.at) && (l.awaitsRecover() || s.began.Before(l.recovered)) {
			list = append(list, s.settings)
		}
	}
	return list
}

func (w *world) mayLoseOrder(f *facts, l *loss, r *reader) bool {
	return len(l.processes(f)) > 0 && !w.mustWait(f, l, r)
}

// mustWait reports whether a reader is ordered, has lost marked work, and is in each process until recover. If a
// fault keeps a process from comparing the mark, its handlers go on.
func (w *world) mustWait(f *facts, l *loss, r *reader) bool {
	until, processes := cmp.Or(l.recovered, time.Now()), l.processes(f)
	waits := len(processes) > 0 && !slices.ContainsFunc(processes, func(s settings) bool { return !s.runs(r) })
	cutOff := w.mayLackLogins(r, l.at, until) || slices.ContainsFunc(w.troublesOf("handler"), func(s span) bool {
		return s.accident && !s.to.Equal(s.from) && s.overlaps(l.at, until) // a kill takes no time
	})
	return waits && !cutOff && !r.orderedSince.IsZero() && r.orderedSince.Before(l.at) && slices.Contains(l.alarmed(), r)
}

// runs reports whether a process has the reader's handlers.
func (s settings) runs(r *reader) bool {
	return (r.name != "orders" || s["owner"] != "absent") && (!r.isTap() || s["tap"] == "yes")
}

// standstills lists the spans in which a reader may wait for recover. Only an ordered one does.
func (w *world) standstills(f *facts, r *reader) (list []span) {
	for _, l := range w.losses() {
		if w.isRestorable(r.name) && w.isOrdered(r) && len(l.processes(f)) > 0 {
			list = append(list, l.unrepaired())
		}
	}
	return list
}

// standsStill reports whether a reader may wait for recover now.
func (w *world) standsStill(r *reader) bool {
	return w.isRestorable(r.name) && w.isOrdered(r) && slices.ContainsFunc(w.losses(), (*loss).awaitsRecover)
}

// repairsOf lists the spans in which a consumer's events may wait for a recovery, or behind the rows that it has reopened.
func (w *world) repairsOf(consumer string) (list []span) {
	if w.isRestorable(consumer) {
		for _, s := range stateOf[restoreState](w).repairs {
			list = append(list, s.longer(patience))
		}
	}
	return list
}

// waitsForRepairs lists the repairs for which an event may wait. An unordered owner keeps getting new events.
func (w *world) waitsForRepairs(r *reader, e *event) []span {
	return filter(w.repairsOf(r.name), func(s span) bool { return !r.orderedSince.IsZero() || !e.written.After(s.from) })
}

func (w *world) isRepairing(consumer string, since time.Time) bool {
	spans := append(w.repairsOf(consumer), w.standstills(w.observe(), w.reader(consumer))...)
	return slices.ContainsFunc(spans, func(s span) bool { return s.overlaps(since, time.Now()) })
}

// mayBeReopened reports whether a recovery may have made a row pending whose event has had its effect.
func (w *world) mayBeReopened(row client.Event) bool {
	return len(w.repairsOf(row.Consumer)) > 0 && len(w.observe().effectsOf(w.handlerOf(row.Consumer), row.TraceId)) > 0
}

// checkAlarms: until recover runs, the overview and doctor name each subscription that has lost marked work.
func checkAlarms(w *world, f *facts) {
	for _, l := range filter(w.losses(), func(l *loss) bool { return l.tries == 0 }) {
		for _, r := range l.alarmed() {
			w.checks("silent", false, restoredCause, r.name, l.at)
			silent := w.whoIsSilent(f, r, w.mustWait(f, l, r))
			if silent == "" {
				continue
			}
			text := fmt.Sprintf("%s has lost work in the restore at %s, but it does not say so", r.name, w.clock(l.at))
			if w.isOverdue(f, l, r) {
				w.fail("silent", silent, "%s", text)
			}
			f.expect("silent", silent, "%s", text)
		}
	}
}

// checkStandstills: the overview and doctor name each reader whose events have no other reason to wait than recover.
func checkStandstills(w *world, f *facts) {
	for _, r := range filter(w.readers, w.standsStill) {
		waiting := filter(w.events, func(e *event) bool {
			return w.duty(f, r, e) == shall && len(f.effectsOf(r.name, e.Mark)) == 0 && w.waits(f, r, e) == awaitsRepair
		})
		if !w.checks("silent", len(waiting) == 0, awaitsRepair, r.name) {
			continue
		}
		if silent := w.whoIsSilent(f, r, true); silent != "" {
			f.expect("silent", silent, "%s has not handled %s since a restore, but it does not say that it waits", r.name, waiting[0].Mark)
		}
	}
}

// checkOverdueAlarms checks each loss once between two lines, since a later line may recover it.
func checkOverdueAlarms(w *world) {
	for _, l := range filter(w.losses(), func(l *loss) bool { return l.tries == 0 && !l.asked && time.Since(l.at) > alarmWithin }) {
		f := w.observe()
		if slices.ContainsFunc(l.alarmed(), func(r *reader) bool { return w.isOverdue(f, l, r) }) {
			l.asked = true
			checkAlarms(w, f)
		}
	}
}

// alarmed lists the readers that must have an alarm.
func (l *loss) alarmed() (list []*reader) {
	for _, x := range l.effects {
		if x.marked && !slices.Contains(list, x.reader) {
			list = append(list, x.reader)
		}
	}
	return list
}

// isOverdue reports whether the subscriber has been back for a minute without trouble.
func (w *world) isOverdue(f *facts, l *loss, r *reader) bool {
	since := time.Now().Add(-alarmWithin)
	back := len(l.running) > 0 && l.at.Before(since) ||
		slices.ContainsFunc(f.launches, func(s serviceStart) bool { return !s.began.Before(l.at) && s.began.Before(since) })
	away := slices.ContainsFunc(w.vacancies("handler"), func(s span) bool { return s.overlaps(since, time.Now()) })
	hit := w.hit(slices.MaxFunc([]time.Time{since.Add(-aftermath), l.at}, time.Time.Compare), time.Now(), "handler") // the restore's own kill is no excuse
	return back && !away && !hit && !w.delayed(since, time.Now(), "admin-alpha") && !w.mayLackLogins(r, since, time.Now())
}

// whoIsSilent returns "" if both the overview and doctor call a reader restored, and say so if it waits.
func (w *world) whoIsSilent(f *facts, r *reader, waits bool) string {
	tells := func(text string) bool { return !waits || strings.Contains(text, awaitsRepair) }
	overview, _ := w.admin(w.databases[0]).GetOverview(call()) // without an answer, it names nothing
	if !slices.ContainsFunc(overview.Causes, func(c client.Cause) bool {
		return c.ErrorCode == restoredCause && c.Subscription == r.subscription && c.NeedsPerson && tells(c.Text)
	}) {
		return "overview"
	}
	if !slices.ContainsFunc(f.findings(), func(found doctor.Finding) bool {
		return found.Check == restoredCheck && found.Subject == r.subscription && tells(found.Found)
	}) {
		return "doctor"
	}
	return ""
}

// checkNoAlarm holds in every history: only a database that was restored is called restored, and only an ordered subscription
// is said to wait.
func checkNoAlarm(w *world, overview client.Overview) {
	w.checks("false-alarm", false, restoredCause)
	for _, c := range overview.Causes {
		if c.ErrorCode == restoredCause && (len(w.losses()) == 0 || !w.isRestorable(c.Subscription)) {
			w.fail("false-alarm", "overview", "the database of %s was not restored, but it says: %s", c.Subscription, c.Text)
		}
		r := w.reader(c.Subscription)
		if c.ErrorCode == restoredCause && strings.Contains(c.Text, awaitsRepair) && r != nil && len(w.standstills(w.observe(), r)) == 0 {
			w.fail("false-alarm", "overview", "%s must go on after a restore, but it says: %s", c.Subscription, c.Text)
		}
		if (c.ErrorCode == rewoundCause || c.ErrorCode == action.CodeClash && !stateOf[shopState](w).reusedKey) && len(w.losses()) == 0 {
			w.fail("false-alarm", "overview", "no outbox was restored, but it says: %s", c.Text)
		}
	}
}

// checkNothingToRecover holds in every history: the handlers' home has lost nothing. A lost store may leave work for recover.
func checkNothingToRecover(w *world) {
	home := w.database(w.settings["home"])
	report, err := w.inspect(home)
	if err != nil {
		w.fail("answer", "recover", "it cannot inspect %s: %v", home.name, err)
	} else if w.checks("false-alarm", w.wipedSince(w.began), "recover", home.name) && report.Needed() {
		w.fail("false-alarm", "recover", "%s was not restored, but it finds something to approve: %+v", home.name, report)
	}
}

// checkNeeded: recover finds nothing to approve without a restore, or once it has approved the repair.
func (w *world) checkNeeded(report recovery.Report) {
	unapproved := slices.ContainsFunc(w.losses(), func(l *loss) bool { return !l.needed })
	if w.checks("false-alarm", unapproved, "recover", time.Now()) && report.Needed() {
		w.fail("false-alarm", "recover", "no restore waits for it, but it finds something to approve: %+v", report)
	}
}

// checkReport: a report is not complete while a lost effect is missing, and does not call the order lost if recover has
// always come first, or if the reader had to wait for it.
func (w *world) checkReport(report recovery.Report) {
	w.log.Info().Bool("needed", report.Needed()).Bool("reopened", report.Reopened()).Bool("complete", report.Complete()).Msg("recover reports")
	f, open := w.observe(), filter(w.losses(), func(l *loss) bool { return !l.closed })
	for _, r := range filter(w.readers, func(r *reader) bool { return report.OutOfOrder(r.subscription) }) {
		if !slices.ContainsFunc(w.losses(), func(l *loss) bool { return !l.provable || w.mayLoseOrder(f, l, r) }) {
			w.fail("disagree", "recover", "%s had no reason to run between a restore and recover, but it calls it out of order", r.name)
		}
		for _, l := range open {
			l.outOfOrder = append(l.outOfOrder, r.name)
		}
	}
	for _, l := range open {
		for _, s := range filter(report.Subscribers, lacksPurged) {
			l.purged = append(l.purged, w.handlerOf(s.Consumer))
		}
		if !l.awaitsRecover() && report.Reopened() {
			l.reopened = cmp.Or(l.reopened, time.Now())
		}
	}
	if !hasEnded(report) {
		return
	}
	for _, l := range open {
		l.closed = !l.awaitsRecover()
	}
	for _, l := range open {
		for _, x := range l.effects {
			mark := x.event.Mark
			excused := !x.acked || w.duty(f, x.reader, x.event) != shall || w.timesMarked(mark) > 0
			if w.checks("disagree", excused, "complete", x.reader.name, mark) && len(f.effectsOf(x.reader.name, mark)) == 0 {
				w.fail("disagree", "recover", "it calls the repair complete at %s, but %s still lacks %s", w.clock(time.Now()), x.reader.name, mark)
			}
		}
	}
	if !slices.ContainsFunc(open, (*loss).awaitsRecover) {
		for _, s := range stateOf[restoreState](w).repairs {
			s.end()
		}
	}
}

// hasEnded reports whether a repair is complete, or lacks only the order or purged events, which nothing brings back.
func hasEnded(report recovery.Report) bool {
	return !slices.ContainsFunc(report.Subscribers, func(s recovery.Subscriber) bool {
		beyondRepair := len(filter(s.NotRepaired, namesPurge))
		if s.OutOfOrder {
			beyondRepair++
		}
		return s.State != recovery.Repaired && (s.State != recovery.Incomplete || len(s.NotRepaired) > beyondRepair)
	})
}

func lacksPurged(s recovery.Subscriber) bool { return slices.ContainsFunc(s.NotRepaired, namesPurge) }

func namesPurge(problem string) bool { return strings.Contains(problem, "purged events") }

// watchRecovery checks a report while a repair is under way. Before recover it asks for none, so that the handlers must
// notice the loss themselves.
func (w *world) watchRecovery() (reopened bool) {
	if !slices.ContainsFunc(w.losses(), func(l *loss) bool { return !l.closed }) {
		return true
	}
	if slices.ContainsFunc(w.losses(), func(l *loss) bool { return l.tries == 0 }) {
		return false
	}
	report, err := w.inspect(w.restorable)
	if err != nil {
		w.log.Info().Err(err).Msg("recover has no report")
		return false
	}
	w.checkNeeded(report)
	w.checkReport(report)
	return report.Reopened()
}

// watchReopening waits until the relays have reopened their rows. Healthy ones do so within a minute.
func (w *world) watchReopening(limit time.Duration) {
	began, losses := time.Now(), w.losses()
	for time.Since(began) < limit {
		if w.watchRecovery() {
			return
		}
		time.Sleep(500 * time.Millisecond)
	}
	troubled := slices.ContainsFunc(w.databases, func(db *database) bool { return w.delayed(began, time.Now(), "relay-"+db.name) }) || w.shaken(began, time.Now(), "stream")
	if limit >= reopenWithin && losses[len(losses)-1].needed && w.checks("late", troubled, "recover", began) {
		w.fail("late", "recover", "the relays have not reopened their rows after %s", limit)
	}
}

// checkRecovered: in the end a repair is complete, unless an operator has kept one of its rows from the handler.
func checkRecovered(w *world, f *facts) {
	if w.phase != repaired {
		return
	}
	decided := stateOf[decisionState](w)
	excused := len(decided.skipped)+len(decided.failed) > 0 || w.history.has("give-up") || w.history.has("unsubscribe")
	for _, l := range w.losses() {
		if l.awaitsRecover() {
			f.expect("unfinished", "recover", "it keeps failing after all faults have ended")
		} else if w.checks("disagree", excused || !l.needed, "incomplete", l.at) && !l.closed {
			f.expect("disagree", "recover", "all work is done, but it does not call the repair complete")
		}
	}
}

// checkLosses: recover has found each provable loss, and no report will now excuse an order or a purge.
func checkLosses(w *world) {
	for _, l := range w.losses() {
		if w.checks("silent", !l.provable || l.tries > 1, "recover", l.at) && !l.needed {
			w.fail("silent", "recover", "it found nothing to approve after the restore at %s", w.clock(l.at))
		}
		l.closed = true
	}
	f := w.gather()
	checkOrder(w, f)
	checkProgress(w, f)
	w.failUnmet(f)
	if report, err := w.inspect(w.restorable); err != nil {
		w.fail("answer", "recover", "it cannot inspect %s: %v", w.restorable.name, err)
	} else {
		w.checkNeeded(report)
	}
}

package sim

import (
	"cmp"
	"slices"
	"time"
)

const (
	// promptly is the longest time for which an event may wait in all, apart from its holdups.
	promptly = 3 * time.Second
	// takeover is how long an accident may delay the events that come after it: a lease must end, or a request time out.
	takeover = 15 * time.Second
)

// checkPunctuality: an event does not wait for its handler without a reason, even if it gets there in the end.
func checkPunctuality(w *world, f *facts) {
	if w.phase != healed { // the repair replays and resumes all the time
		return
	}
	for _, r := range w.readers {
		for _, e := range filter(w.events, func(e *event) bool { return w.duty(f, r, e) == shall }) {
			until := time.Now()
			if runs := filter(f.runsOf(r.name, e.Mark), func(run run) bool { return run.succeeded }); len(runs) > 0 {
				until = runs[0].began
			}
			ready := w.readyAt(f, r, e, until)
			holdups := w.holdups(f, r, e, ready)
			w.checks("late", slices.ContainsFunc(holdups, func(s span) bool { return s.accident && s.overlaps(ready, until) }), r.name, e.Mark)
			if idle, since := uncovered(ready, until, holdups); idle > promptly {
				w.fail("late", r.name, "%s has waited %s for no reason, most of all from %s; %s", e.Mark, idle.Round(time.Millisecond), w.clock(since), f.describe(r, e))
			}
		}
	}
}

// mayStillWait reports whether a reader has an excuse for not having handled an event by some time.
func (w *world) mayStillWait(f *facts, r *reader, e *event, at time.Time) bool {
	ready := w.readyAt(f, r, e, at)
	idle, _ := uncovered(ready, at, w.holdups(f, r, e, ready))
	return idle <= promptly
}

// readyAt returns when an event became a reader's work. It looks no further than until.
func (w *world) readyAt(f *facts, r *reader, e *event, until time.Time) time.Time {
	times := []time.Time{e.committed}
	if !e.notBefore.IsZero() {
		times = append(times, e.notBefore.Add(w.settings.duration("skew").Abs()))
	}
	if e.parent != nil {
		for _, effect := range f.effectsOf("orders", e.parent.Mark) {
			times = append(times, effect.At)
		}
	}
	if e.consumer == "" {
		for _, s := range filter(w.registrations(f, r.consumer(), e.kind), func(s registration) bool { return s.asked.Before(until) }) {
			times = append(times, s.answered)
		}
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// holdups lists the spans in which an event has a reason to wait for a reader.
func (w *world) holdups(f *facts, r *reader, e *event, ready time.Time) []span {
	list := slices.Concat(w.troublesOnTheWay(r, e, ready), w.waitsForRuns(f, r, e), w.waitsForWriters(e), w.waitsForRepairs(r, e), w.standstills(f, r), w.hookRepairs(r))
	if r.once {
		list = append(list, w.poolHoldups(f)...)
	}
	for _, s := range r.heldUp {
		list = append(list, s.longer(patience))
	}
	if w.mayLackWakeUp(e) {
		list = append(list, span{from: e.committed, to: e.committed.Add(w.settings.duration("poll"))})
	}
	if r.name == "orders" {
		start, _ := f.firstStart(func(s settings) bool { return s["owner"] != "absent" })
		list = append(list, span{from: w.began, to: start.started}.longer(startup))
	}
	if r.isTap() {
		start, _ := f.tapStart()
		list = append(list, span{from: w.began, to: start.started}.longer(startup))
	}
	if owner := w.reader(r.source); owner != nil && e.consumer == "" && (w.isBounded(e) || w.rebuilt()) {
		list = append(list, w.holdups(f, owner, e, ready)...) // the source may not have its copy yet
	}
	return list
}

// troublesOnTheWay lists the troubles of the servers and processes that an event passes.
func (w *world) troublesOnTheWay(r *reader, e *event, ready time.Time) []span {
	relay := "relay-" + e.outbox.name
	list := slices.Concat(w.vacancies(relay), w.vacancies(r.role()))
	for _, s := range filter(w.troublesOf(relay, r.role(), "stream"), func(s span) bool { return s.accident }) {
		if s.overlaps(ready, time.Now()) || w.isOrdered(r) || w.isBounded(e) { // it may have hit the event, or one ahead of it
			list = append(list, s.longer(aftermath))
		} else {
			list = append(list, s.longer(takeover))
		}
	}
	return list
}

// waitsForRuns lists the spans in which the reader is busy, or waits to retry the event or one that is ahead of it.
func (w *world) waitsForRuns(f *facts, r *reader, e *event) (list []span) {
	runs := filter(f.runs, func(run run) bool { return run.reader == r.name })
	for i, run := range runs {
		ended := run.latestEnd()
		list = append(list, span{from: run.began, to: ended})
		slotCounts := run.settings["limit"] == "one" || run.settings["limit"] == "rate" && w.history.has("relimit")
		stoppedWhileHung := ended.Sub(run.began) > run.settings.timeout() && w.history.has("reorder")
		if slotCounts && (run.ended.IsZero() || stoppedWhileHung) { // its subscription may have stopped with the slot
			list = append(list, span{from: ended, to: ended.Add(run.settings.duration("ack-wait"))})
		}
		if run.settings["limit"] == "rate" {
			list = append(list, span{from: run.began, to: run.began.Add(time.Second)})
		}
		if w.isBounded(e) { // the relay looks at the lag once a second
			list = append(list, span{from: ended, to: ended.Add(1200 * time.Millisecond)})
		}
		if !run.spoiled.IsZero() {
			list = append(list, span{from: ended, to: run.spoiled.Add(maxBackoff)})
		}
		own, ahead := run.Mark == e.Mark, w.isOrdered(r) && run.Aggregate == e.Aggregate
		if run.succeeded || run.ended.IsZero() || !own && !ahead && !w.isBounded(e) {
			continue
		}
		wait := span{from: ended, to: ended.Add(run.again)}
		switch {
		case run.postponed:
			wait.to = w.relayBackAt(e.outbox, ended).Add(run.again) // the delay begins when a relay stores it
		case run.again > 0:
		case own || ahead && r.holds: // only an operator ends this wait
			wait.to = w.decidedAt(run)
		case ahead && r.released.After(ended):
			wait.to = r.released
		}
		if next := slices.IndexFunc(runs[i+1:], run.isOfSameEvent); next >= 0 {
			list = append(list, wait.within(span{to: runs[i+1+next].began})...)
		} else {
			list = append(list, wait)
		}
	}
	for _, marked := range stateOf[decisionState](w).failed {
		if other := w.event(marked.of); other == e || other != nil && (w.isOrdered(r) && other.Aggregate == e.Aggregate || w.isBounded(e)) {
			list = append(list, marked)
		}
	}
	return list
}

// relayBackAt returns the end of the vacancy of an outbox's relay at some time, or that time if a relay was running.
func (w *world) relayBackAt(outbox *database, at time.Time) time.Time {
	for _, s := range w.vacancies("relay-" + outbox.name) {
		if s.overlaps(at, at) {
			return cmp.Or(s.to, time.Now())
		}
	}
	return at
}

// latestEnd also bounds a run that goes on, or whose process has died.
func (r run) latestEnd() time.Time {
	if r.Script == "hang-on" {
		return cmp.Or(r.ended, time.Now())
	}
	return cmp.Or(r.ended, r.began.Add(2*r.settings.timeout()))
}

func (r run) isOfSameEvent(other run) bool { return other.Mark == r.Mark }

// waitsForWriters lists the open transactions that may have locked a scheduled event, or taken its key.
func (w *world) waitsForWriters(e *event) (list []span) {
	if e.notBefore.IsZero() {
		return nil
	}
	for _, o := range filter(w.events, func(o *event) bool { return o != e && o.outbox == e.outbox && o.tx != nil }) {
		if o.key != "" && o.key == e.key || o.id == e.id {
			list = append(list, o.tx.lasts.longer(startup))
		}
	}
	for _, tx := range e.lockedBy {
		list = append(list, tx.lasts.longer(startup))
	}
	return list
}

// mayLackWakeUp reports whether a long transaction may have written an event while no relay asked for notifications.
func (w *world) mayLackWakeUp(e *event) bool {
	polling := w.settings["gather-from"] != "3" || w.delayed(e.written, e.written, "relay-"+e.outbox.name)
	return polling && e.committed.Sub(e.written) > time.Millisecond
}

// isOrdered reports whether a reader has been ordered at any time.
func (w *world) isOrdered(r *reader) bool {
	if r.name == "hook" {
		return w.settings["hook-ordered"] == "yes"
	}
	return w.history.has("ordered") || r.name == "audit" && w.settings["tap-ordered"] == "yes"
}

// isBounded reports whether a few unfinished events of a consumer may keep an event from being sent.
func (w *world) isBounded(e *event) bool {
	return e.tenant != "" || w.mayBeFair() || w.settings["lag"] == "2" || e.consumer == "" && w.settings["copies"] == "2"
}

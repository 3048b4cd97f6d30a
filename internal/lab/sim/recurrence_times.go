package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/outbox"
)

// scheduleTxArguments say how long a writer's transaction is open before and after it changes a schedule, and how it ends.
const scheduleTxArguments = "early={||20s} hold={||20s} end={|||rollback}"

func setRecurring(w *world, l line) bool {
	e := event{payload: recurringPayload(l), consumer: recipient(l), kind: eventTypes[0]}
	r := outbox.Recurring{Name: l.arg("name"), Every: duration(l.arg("every")), Event: e.message(), Missed: outbox.Missed(l.arg("missed")), SkipUnsettled: l.arg("skip") != ""}
	r.Event.TraceID = ""
	if r.Every == time.Minute {
		r.Every = 0
		r.Cron = "* * * * *"
	}
	committed := w.changeInTx(l, scheduleChange{name: r.Name, what: "declare", declared: l}, func(ctx context.Context, tx pgx.Tx) error {
		return outbox.New(nil).SetRecurring(ctx, tx, r)
	})
	if committed {
		stateOf[recurrenceState](w).declare(l)
	}
	return false
}

func removeRecurring(w *world, l line) bool {
	return w.changeInTx(l, scheduleChange{name: l.target(), what: "remove"}, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `select set_config('sim.removes', 'on', true)`); err != nil {
			return err
		}
		removed, err := outbox.New(nil).RemoveRecurring(ctx, tx, l.target())
		if removed && l.target() == "timer" {
			w.fail("occurrence", "timer", "a writer has removed the schedule that the handlers' code declares")
		}
		if err == nil && !removed {
			return errors.New("there is no such schedule")
		}
		return err
	})
}

// changeInTx reports whether the change has committed. It then counts from the call, not from its transaction's start or end.
func (w *world) changeInTx(l line, c scheduleChange, change func(context.Context, pgx.Tx) error) bool {
	state := stateOf[recurrenceState](w)
	c.db = w.database(l.arg("in"))
	c.certain = true
	return w.transact(line{l.verb(), "in=" + c.db.name}, func(_ context.Context, tx pgx.Tx) error {
		time.Sleep(duration(l.arg("early")))
		c.from = w.databaseTime()
		if err := change(within(3*time.Second), tx); err != nil {
			return err
		}
		c.to = w.databaseTime()
		time.Sleep(duration(l.arg("hold")))
		state.holds = append(state.holds, scheduleChange{name: c.name, from: c.from, to: w.databaseTime()})
		if l.arg("end") == "rollback" {
			return errors.New("the history says so")
		}
		return nil
	}, func() { state.changes = append(state.changes, c) })
}

// wasHeld reports whether a writer's transaction may have kept the relay from making the occurrence.
func (w *world) wasHeld(o occurrence) bool {
	return slices.ContainsFunc(stateOf[recurrenceState](w).holds, func(h scheduleChange) bool {
		return h.name == o.Name && h.to.After(h.from) && !h.from.After(o.Made) && h.to.Add(time.Second).After(o.At)
	})
}

// checkRemovals: a schedule's last time before a writer removed it has its event, whether or not a relay was running.
func (w *world) checkRemovals(state *recurrenceState) {
	if w.history.has("erase") || w.history.has("schedule-op") {
		return
	}
	for i, removal := range state.changes {
		earlier := filter(state.changes[:i], func(c scheduleChange) bool { return c.db == removal.db && c.name == removal.name })
		if removal.what != "remove" || len(earlier) == 0 {
			continue
		}
		set := earlier[len(earlier)-1]
		if set.what != "declare" || !set.certain || set.declared.arg("skip") != "" || set.declared.arg("missed") == "none" {
			continue
		}
		last := removal.from.Truncate(duration(set.declared.arg("every")))
		made := slices.ContainsFunc(state.occurrences[removal.db], func(o occurrence) bool { return o.Name == removal.name && !o.At.Before(last) })
		if last.After(set.to) && !made {
			w.fail("occurrence", removal.name, "%s has no event, although the schedule was removed only at %s", w.clock(last), w.clock(removal.from))
		}
	}
}

// onlyTroubled reports whether every fault so far was of a server or process whose name begins with prefix.
func (w *world) onlyTroubled(prefix string) (only bool) {
	w.journal.add(func(j *journal) {
		only = !slices.ContainsFunc(j.troubles, func(s *span) bool { return !strings.HasPrefix(s.of, prefix) && s.overlaps(w.began, time.Now()) })
	})
	return only
}

// checkTiming: an occurrence has one of the times that were declared at its time, whatever was declared later.
func (w *world) checkTiming(o occurrence, changes []scheduleChange) {
	var every time.Duration
	for _, c := range changes {
		switch {
		case c.what != "declare" || c.from.After(o.At):
		case !c.certain || !c.to.Before(o.At):
			return
		default:
			every = duration(c.declared.arg("every"))
		}
	}
	if every == 0 && o.Name != "timer" {
		w.fail("occurrence", o.Name, "%s stands for %s, before its schedule was set", o.Payload.Mark, w.clock(o.At))
	}
	if every > 0 && o.At.UnixMilli()%every.Milliseconds() != 0 {
		w.fail("occurrence", o.Name, "%s stands for %s, when its schedule ran every %s", o.Payload.Mark, w.clock(o.At), every)
	}
}

// checkPunctual: an outage of NATS delays no occurrence.
func (w *world) checkPunctual(o occurrence) {
	if late := o.Made.Sub(o.At); late > 10*time.Second && w.onlyTroubled("NATS") && !w.wasHeld(o) {
		w.fail("occurrence", o.Name, "%s was made %s late, although its relay and Postgres were well", o.Payload.Mark, late)
	}
}

// checkSkip: the time after a, which was skipped, came before a's handler had succeeded. That holds however relays
// fail, and if other processes stop in good order.
func (w *world) checkSkip(a occurrence, skipped time.Time, f *facts) {
	onlyStops := !slices.ContainsFunc(w.history, func(l line) bool { return featureOf(l).fault && l.verb() != "stop" && l.verb() != "start" })
	if a.Consumer == "" || !onlyStops && !w.onlyTroubled("relay") || w.history.has("schedule-op+run") || w.timesMarked(a.Payload.Mark) > 0 {
		return
	}
	at := skipped.Add(-w.settings.duration("skew"))
	if slices.ContainsFunc(w.repairsOf(a.Consumer), func(s span) bool { return s.overlaps(at, at) }) {
		return // a repair makes a's row unsettled again
	}
	runs := filter(f.runs, func(r run) bool { return r.Mark == a.Payload.Mark && r.reader == a.Consumer })
	if len(runs) == 1 && runs[0].succeeded && runs[0].ended.Add(w.settings.duration("skew")+time.Second).Before(skipped) {
		w.fail("occurrence", a.Name, "%s was skipped, although %s had succeeded", w.clock(skipped), a.Payload.Mark)
	}
}

// checkDeployGap: while versions with different timings come and go, the schedule from code pauses for no longer than
// the slowest of them would.
func (w *world) checkDeployGap(a, b occurrence) {
	skew := w.settings.duration("skew")
	excused := w.delayed(a.At.Add(-skew), b.Made.Add(-skew), "relay-alpha")
	if w.checks("occurrence", excused, "gap", b.ID) && b.At.Sub(a.At) > time.Minute {
		w.fail("occurrence", b.Name, "it has made nothing between %s and %s", w.clock(a.At), w.clock(b.At))
	}
}

// checkGapAtPause: a schedule that makes up for all missed times leaves out only those of a pause.
func (w *world) checkGapAtPause(a, b occurrence, changes []scheduleChange, declaration line) {
	if declaration == nil || a.Template != b.Template || declaration.arg("missed") != "all" || declaration.arg("skip") != "" {
		return
	}
	var pauses []span
	for _, c := range changes {
		switch {
		case !c.certain || c.what == "remove" || c.what == "declare" && c.to.After(a.At):
			return
		case c.what == "pause":
			pauses = append(pauses, span{from: c.from})
		case c.what == "resume":
			for i := range pauses {
				pauses[i].to = cmp.Or(pauses[i].to, c.to)
			}
		}
	}
	every := duration(declaration.arg("every"))
	for at := a.At.Add(every); at.Before(b.At); at = at.Add(every) {
		if !slices.ContainsFunc(pauses, func(s span) bool { return s.overlaps(at, at) }) {
			w.fail("occurrence", b.Name, "it has made nothing for %s, which lies in no pause", w.clock(at))
		}
	}
}

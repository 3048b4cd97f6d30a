package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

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
			every = c.every
		}
	}
	if every > 0 && o.At.UnixMilli()%every.Milliseconds() != 0 {
		w.fail("occurrence", o.Name, "%s stands for %s, when its schedule ran every %s", o.Payload.Mark, w.clock(o.At), every)
	}
}

// checkPunctual: an outage of NATS delays no occurrence.
func (w *world) checkPunctual(o occurrence) {
	if late := o.Made.Sub(o.At); late > 10*time.Second && w.onlyTroubled("NATS") {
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

package sim

import (
	"cmp"
	"slices"
	"time"
)

// checkEffects: nobody gets an event that was not committed for them, or before its time. A handler with a database has
// one effect, and so has any other unless a fault came between.
func checkEffects(w *world, f *facts) {
	for _, r := range w.readers {
		for _, e := range w.events {
			runs := f.runsOf(r.name, e.Mark)
			if len(runs) == 0 {
				continue
			}
			duty := w.duty(f, r, e)
			if w.checks("unwanted", duty == may, r.name, e.Mark) && duty == never {
				w.fail("unwanted", r.name, "it got %s at %s, but %s", e.Mark, w.clock(runs[0].began), cmp.Or(e.void, "it did not ask for that"))
			}
			w.checks("early", false, r.name, e.Mark)
			if early := max(w.settings.duration("skew"), e.early); runs[0].began.Add(early).Before(e.notBefore.Truncate(time.Millisecond)) {
				w.fail("early", r.name, "it got %s at %s, before %s", e.Mark, w.clock(runs[0].began), w.clock(e.notBefore))
			}
			checkOnce(w, f, r, e)
		}
	}
}

func checkOnce(w *world, f *facts, r *reader, e *event) {
	all := f.effectsOf(r.name, e.Mark)
	allowed := 1 + r.repeats[e.Mark]
	if e.consumer == "" {
		allowed *= 1 + r.rebuilds
		allowed += w.timesAskedAfterRebuild(f, r.consumer(), e)
	}
	if e.consumer == "" && !r.once {
		allowed += w.timesAskedAgain(f, r.consumer(), e)
	}
	if e.parent != nil {
		allowed *= len(f.effectsOf("orders", e.parent.Mark))
	}
	groups := [][]effect{all}
	if r.source != "" || w.editMetRun(f, r, e) { // for a tap, an edited event is another event
		groups = [][]effect{filter(all, func(e effect) bool { return e.Edited }), filter(all, func(e effect) bool { return !e.Edited })}
	}
	for _, effects := range filter(groups, func(effects []effect) bool { return len(effects) > 0 }) {
		w.checks(map[bool]string{true: "twice", false: "repeated"}[r.once], allowed > 1 || !r.once && w.mayRepeat(f, r, e, effects[0].At), r.name, e.Mark)
		for i := max(allowed, 1); i < len(effects); i++ {
			first, second := effects[i-1].At, effects[i].At
			switch {
			case r.once && second.Sub(first) < w.settings.inboxRetention()-w.settings.duration("skew").Abs():
				w.fail("twice", r.name, "%s had an effect at %s, and again at %s", e.Mark, w.clock(first), w.clock(second))
			case !r.once && !slices.ContainsFunc(effects[i-allowed:i], func(x effect) bool { return w.mayRepeat(f, r, e, x.At) }):
				w.fail("repeated", r.name, "it handled %s at %s, and again at %s, without a fault", e.Mark, w.clock(first), w.clock(second))
			}
		}
	}
}

// mayRepeat reports whether a plain handler's success at some time may be followed by another. Its call must have failed
// as a whole, or an accident must have hit the event before the success was reported.
func (w *world) mayRepeat(f *facts, r *reader, e *event, success time.Time) bool {
	who := []string{"relay-" + e.outbox.name, "stream"}
	ready := w.readyAt(f, r, e, success)
	reported := success.Add(time.Second)
	for _, run := range f.runsOf(r.name, e.Mark) {
		if !run.spoiled.IsZero() && !run.began.After(success) {
			return true
		}
		who = append(who, run.process)
		if run.ended.Equal(success) && run.began.Before(ready) {
			ready = run.began // with skewed clocks, readyAt is only an upper bound
		}
		if run.ended.Equal(success) && run.settings["batch"] != "0" {
			reported = reported.Add(run.settings.timeout()) // its batch goes on
		}
	}
	unsettledAtWipe := slices.ContainsFunc(*stateOf[wipes](w), func(at time.Time) bool {
		return at.After(success) && w.delayed(success, reported, "relay-"+e.outbox.name)
	})
	return unsettledAtWipe || w.mayBeResent(f, r, e, success) || w.hit(ready, reported, who...)
}

// checkAttempts: no event is given up before it has used its attempts, or is called a crash without one.
func checkAttempts(w *world, f *facts) {
	for i, r := range f.runs {
		e := w.event(r.Mark)
		if e == nil || r.attempt == 0 {
			continue
		}
		earlier := len(filter(f.runs[:i], func(other run) bool { return other.reader == r.reader && other.Mark == r.Mark }))
		spent := max(earlier, r.offers) + w.timesMarked(r.Mark) // at most; a replay numbers its attempts anew, but keeps the failures
		awaited := w.mayHaveAwaitedNote(f, e, r)
		if r.last < r.attempt || r.last < r.attempt+r.settings.attempts()-spent-1 && !awaited {
			w.fail("attempts", r.reader, "attempt %d of %s is told that %d is the last", r.attempt, r.Mark, r.last)
		}
		if w.checks("attempts", awaited || w.mayHaveAwaitedReset(r), i) && r.attempt > 1+r.offers+w.timesMarked(r.Mark) {
			w.fail("attempts", r.reader, "call %d with %s is called attempt %d", r.offers+1, r.Mark, r.attempt)
		}
	}
	for _, letter := range f.letters {
		r, e := w.reader(letter.Subscription), w.event(letter.TraceId)
		if r == nil || e == nil || letter.ErrorCode == "operator" || e.Script == "poison" || e.Script == "bad" {
			continue
		}
		runs := f.runsOf(r.name, e.Mark)
		if letter.ErrorCode == "crash_loop" && w.checks("crash", w.kills.Load() >= 2, e.Mark) { // it takes five starts without an outcome
			w.fail("crash", r.name, "%s is a crash loop after %d runs, and %d kills", e.Mark, len(runs), w.kills.Load())
		}
		failed := filter(runs, func(run run) bool {
			return !run.succeeded || !run.spoiled.IsZero() || w.hit(run.began, run.ended.Add(run.settings.timeout()), run.process)
		})
		if w.checks("attempts", r.once && e.Script == "hang-on", r.name, e.Mark) && len(failed)+w.timesMarked(e.Mark) < maxAttempts {
			w.fail("attempts", r.name, "%s is exhausted after %d of %d failures: %s: %.200s", e.Mark, len(failed), maxAttempts, letter.ErrorCode, letter.ErrorMessage)
		}
	}
}

// mayHaveAwaitedNote reports whether an earlier attempt may have waited for the event's note until its timeout. Such an
// attempt has a number, but calls no handler. A hung call or a frozen process may hold the note.
func (w *world) mayHaveAwaitedNote(f *facts, e *event, r run) bool {
	if reader := w.reader(r.reader); reader == nil || !reader.once {
		return false
	}
	timeout := r.settings.timeout()
	for _, s := range f.launches { // any of them may have had that attempt
		timeout = min(timeout, s.settings.timeout())
	}
	hung := slices.ContainsFunc(f.runs, func(other run) bool {
		inBatch := other.settings["batch"] != "0" || r.settings["batch"] != "0"
		lasted := cmp.Or(other.ended, time.Now())
		return other.reader == r.reader && (other.Mark == r.Mark || inBatch) && other.began.Before(r.began) && lasted.After(e.entered()) && lasted.Sub(other.began) > timeout
	})
	return hung || slices.ContainsFunc(w.troublesOf("handler"), func(s span) bool {
		return s.accident && s.overlaps(e.entered(), r.began) && s.to.Sub(s.from) > timeout
	})
}

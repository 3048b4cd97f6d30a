package sim

import (
	"cmp"
	"slices"
	"strings"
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
			if w.duty(f, r, e) == never {
				w.fail("unwanted", r.name, "it got %s at %s, but %s", e.Mark, w.clock(runs[0].began), cmp.Or(e.void, "it did not ask for that"))
			}
			if skew := max(w.settings.duration("skew"), 0); runs[0].began.Add(skew).Before(e.notBefore.Truncate(time.Millisecond)) {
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
	}
	if e.parent != nil {
		allowed *= len(f.effectsOf("orders", e.parent.Mark))
	}
	groups := [][]effect{all}
	if r.owner != nil || !w.calmSince(e.written) || w.skipMetRun(all) { // for a tap, an edited event is another event; and a running retry may finish
		groups = [][]effect{filter(all, func(e effect) bool { return e.Edited }), filter(all, func(e effect) bool { return !e.Edited })}
	}
	for _, effects := range groups {
		if len(effects) <= allowed {
			continue
		}
		first, second := effects[allowed-1].At, effects[allowed].At
		switch {
		case r.once && second.Sub(first) < w.settings.inboxRetention()-w.settings.duration("skew").Abs():
			w.fail("twice", r.name, "%s had an effect at %s, and again at %s", e.Mark, w.clock(first), w.clock(second))
		case !r.once && !w.troubled(first, second) && !w.sawHang(f, r, e.Mark):
			w.fail("repeated", r.name, "it handled %s at %s, and again at %s, without a fault", e.Mark, w.clock(first), w.clock(second))
		}
	}
}

// sawHang reports that a run has failed as a whole, which repeats it or the rest of its batch.
func (w *world) sawHang(f *facts, r *reader, mark string) bool {
	return slices.ContainsFunc(f.runs, func(run run) bool {
		return run.reader == r.name && (run.Mark == mark || w.history.has("batch") || w.history.has("rebatch")) &&
			(strings.HasPrefix(run.Script, "hang") || (w.history.has("batch") || w.history.has("rebatch")) && (run.Script == "panic" || run.Script == "slow"))
	})
}

// checkAttempts: no event is given up before it has used its attempts, or is called a crash without one.
func checkAttempts(w *world, f *facts) {
	// A wait for a note has a number too, though it spends no attempt. So has an event's place in a batch that was undone.
	exact := !slices.ContainsFunc([]string{"batch", "rebatch", "freeze", "stall", "script=hang", "script=hang-on"}, w.history.has)
	for i, r := range f.runs {
		earlier := len(filter(f.runs[:i], func(other run) bool { return other.reader == r.reader && other.Mark == r.Mark }))
		spent := earlier + w.timesMarked(r.Mark) // at most; a replay numbers its attempts anew, but keeps the failures
		if r.attempt > 0 && r.last < r.attempt+max(maxAttempts-spent-1, 0) && (exact || r.last < r.attempt) {
			w.fail("attempts", r.reader, "attempt %d of %s is told that %d is the last", r.attempt, r.Mark, r.last)
		}
		if exact && r.attempt > 1+earlier+w.timesMarked(r.Mark) {
			w.fail("attempts", r.reader, "run %d of %s is called attempt %d", earlier+1, r.Mark, r.attempt)
		}
	}
	for _, letter := range f.letters {
		r, e := w.reader(letter.Subscription), w.event(letter.TraceId)
		if r == nil || e == nil || letter.ErrorCode == "operator" || e.Script == "poison" || e.Script == "bad" {
			continue
		}
		runs := f.runsOf(r.name, e.Mark)
		if letter.ErrorCode == "crash_loop" && w.kills.Load() < 2 { // it takes five starts without an outcome
			w.fail("crash", r.name, "%s is a crash loop after %d runs, and %d kills", e.Mark, len(runs), w.kills.Load())
		} else if len(runs)+w.timesMarked(e.Mark) < maxAttempts && !w.sawHang(f, r, e.Mark) {
			w.fail("attempts", r.name, "%s is exhausted after %d of %d runs: %s: %.200s", e.Mark, len(runs), maxAttempts, letter.ErrorCode, letter.ErrorMessage)
		}
	}
}

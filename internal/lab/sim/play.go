package sim

import (
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// A Result is what one run has shown.
type Result struct {
	Violations []Violation
	Acted      []string         // the features that had an effect
	Lasted     time.Duration    // on the fake clock
	Outcome    []string         // each reader's effects, for comparing runs
	Tallies    map[string]Tally // by rule
}

type phase int

const (
	playing  phase = iota
	healed         // all faults have ended and all processes run; scripts still fail, and pauses still hold
	repaired       // an operator does what the runbook says
)

// restWithin is how long the mesh gets to come to rest. The slowest repair takes a claim timeout and two sweeps.
const restWithin = 5 * time.Minute

// Play runs a history. It must be called on fake time, and leaves the world's processes running. log gets the
// product's logs. Only a broken rule keeps the history from its repair.
func Play(t *testing.T, h History, log io.Writer) Result {
	w := newWorld(t, h, log)
	w.boot()
	for _, l := range h {
		if f := featureOf(l); l.verb() != "set" {
			w.log.Info().Msg("> " + l.String())
			began := time.Now()
			if f.op(l.verb()).run(w, l) {
				w.acted(f.name)
			}
			w.noteStops(began)
			time.Sleep(5 * time.Millisecond) // a few requests fit between two lines
			for _, f := range w.features {
				if f.afterLine != nil {
					f.afterLine(w, l)
				}
			}
		}
	}

	w.log.Info().Msg("> all faults end")
	for _, f := range slices.Backward(w.features) { // faults first
		if f.heal != nil {
			f.heal(w)
		}
	}
	w.phase = healed
	facts := w.rest()
	if !w.isBroken() {
		w.log.Info().Msg("> an operator repairs")
		w.phase = repaired
		w.mended.Store(true)
		facts = w.rest()
	}
	for _, f := range slices.Backward(w.features) {
		if f.finish != nil && !w.isBroken() {
			f.finish(w)
		}
	}

	r := Result{Lasted: time.Since(w.began), Outcome: facts.outcome()}
	w.journal.add(func(j *journal) {
		r.Violations = j.violations
		r.Tallies = j.tallies()
		r.Acted = slices.Sorted(maps.Keys(j.acted))
	})
	return r
}

// boot starts the processes in the order of a first deploy.
func (w *world) boot() {
	for _, p := range w.processes {
		if strings.HasPrefix(p.name, w.settings["absent"]) {
			p.down = w.absence(p.name)
			continue
		}
		w.start(p)
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(2 * time.Second)
	for _, f := range w.features {
		if f.booted != nil {
			f.booted(w)
		}
	}
}

// rest waits until the rules of a mesh at rest hold twice in a row, and checks safety meanwhile.
func (w *world) rest() *facts {
	deadline, held := time.Now().Add(restWithin), false
	for pause := 3 * time.Second; ; pause = min(pause+2*time.Second, 15*time.Second) {
		for _, f := range w.features {
			if f.repair != nil && w.phase == repaired {
				f.repair(w)
			}
		}
		w.noteStops(time.Now())
		time.Sleep(pause)
		facts := w.gather()
		for _, f := range w.features {
			if f.safety != nil {
				f.safety(w, facts)
			}
			if f.atRest != nil && !facts.awaitWork() {
				f.atRest(w, facts)
			}
		}
		switch holds := len(facts.unmet) == 0; {
		case w.isBroken(), holds && held:
			return facts
		case !holds && time.Now().After(deadline):
			w.failUnmet(facts)
			return facts
		case !holds:
			w.log.Info().Msg("not yet: " + facts.unmet[0].String())
			fallthrough
		default:
			held = holds
		}
	}
}

//go:build full

package saga_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"jetmesh/saga"
)

// Each way a participant answers, at each step, and each way the service itself fails: what is left, and what the caller is told.
//
//test:race
func TestWhatIsLeftAfterEachFailure(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{true, false} {
		t.Run(fmt.Sprintf("durable %v", durable), func(t *testing.T) {
			w := newWorld(t)
			w.durable = durable
			x, r := w.executor(), w.relay()
			for _, c := range []struct {
				fail  string
				modes []string
				told  string
			}{
				{"", []string{ok}, toldOK},
				{"", []string{ok, twice, ok}, toldOK},
				{"", []string{refuse, ok}, toldOriginal},
				{"", []string{ok, refuse}, toldOriginal},
				{"", []string{lost}, toldOriginal},
				{"", []string{ok, lost, ok}, toldOriginal},
				{"", []string{ok, dropped}, toldOriginal},
				{"", []string{ok, ok, late}, toldOriginal},
				{"rule", []string{ok, ok}, toldOriginal},
				{"save", []string{ok, ok}, toldOriginal},
				{"conflict", []string{ok, ok}, toldOriginal},
				{"unique", []string{ok}, toldOriginal},
				{"deferred", []string{ok, ok}, toldOriginal},
				{"apply", []string{ok}, toldOriginal},
				{"rule", []string{undoOnce, ok}, toldOriginal}, // tried twice
				{"rule", []string{ok, undoFails, ok}, toldLeft},
			} {
				o := w.order(c.fail, c.modes...)
				panicked, err := execute(t.Context(), x, o)
				if panicked != nil {
					t.Fatalf("fail %q, modes %v: unexpected panic: %v", c.fail, c.modes, panicked)
				}
				if got := told(err); got != c.told {
					t.Errorf("fail %q, modes %v: result is %s (%v), want %s", c.fail, c.modes, got, err, c.told)
				}
				if want := orig[c.fail]; want != nil {
					if c.told == toldOriginal && err != want || !errors.Is(err, want) {
						t.Errorf("%q, %v: the error is %#v, not the original", c.fail, c.modes, err)
					}
				}
				if events, requirements := o.TakeChanges(); len(events)+len(requirements) > 0 {
					t.Errorf("fail %q, modes %v: the aggregate kept events %v and requirements %v, want none", c.fail, c.modes, events, requirements)
				}
				for i, m := range c.modes {
					if m == late {
						if n := w.part.deliver(t.Context()); n != 1 {
							t.Errorf("late call %d was not refused", i+1)
						}
					}
				}
				if !durable {
					w.checkMemory(o, c.told)
					continue
				}
				if c.told == toldLeft {
					var all *saga.CompensationError
					if !errors.As(err, &all) || !all.Relay || len(all.Failed) != 1 || !strings.Contains(err.Error(), "step 2") {
						t.Errorf("got %v, want a CompensationError for step 2 that the relay continues", err)
					}
					w.toTheEnd(r)
				}
				w.check(o, told(err))
			}
			if durable {
				return
			}
			if n := query[int](w, `select count(*)::int from mesh.saga`); n != 0 {
				t.Errorf("in memory mode %d sagas were logged", n)
			}
		})
	}
}

// checkMemory checks what holds without a log.
func (w *world) checkMemory(o *order, toldAs string) {
	w.t.Helper()
	committed := query[bool](w, `select exists (select from orders where id = $1)`, o.ID)
	events := query[bool](w, `select exists (select from mesh.outbox where aggregate_id = $1)`, o.ID)
	if committed != (toldAs == toldOK) || events != committed {
		w.t.Errorf("modes %v, fail %q: result %s, committed %v, events %v; want all three to agree", o.Modes, o.Fail, toldAs, committed, events)
	}
	checked("truthful-result", "events-match-commit")
	var alive int
	if err := w.part.pool.QueryRow(context.Background(), `select count(*) from effect where alive and key like $1 || '/%'`, o.saga).Scan(&alive); err != nil {
		w.t.Fatal(err)
	}
	checked("commit-keeps-effects", "abort-undoes-effects", "saga-ends")
	if want := map[string]int{toldOK: len(o.Modes), toldLeft: 1}[toldAs]; alive != want {
		w.t.Errorf("%v, %q: told %s, %d effects remain, want %d", o.Modes, o.Fail, toldAs, alive, want)
	}
	journal := w.part.entries(o.saga)
	durable := w.durable
	w.durable = false
	w.checkOrder(journal, func(i, format string, args ...any) { w.t.Errorf("invariant "+i+": "+format, args...) })
	w.durable = durable
}

// A panic in any callback goes on to the caller, after what was done has been undone.
func TestPanicOfACallbackUndoesWhatWasDone(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x, r := w.executor(), w.relay()
	for _, where := range []string{"logic", "forward", "apply", "rules", "save"} {
		o := w.order("panic in "+where, ok, ok)
		panicked, _ := execute(t.Context(), x, o)
		if panicked != o.Fail {
			t.Errorf("panic in %s: the caller saw %v", where, panicked)
		}
		s := w.check(o, toldNothing)
		if want := map[bool]string{true: "", false: saga.OutcomeCompensated}[where == "logic"]; s.outcome != want {
			t.Errorf("panic in %s: the saga is %q, want %q", where, s.outcome, want)
		}
	}
	o := w.order("rule", ok, undoPanics)
	panicked, err := execute(t.Context(), x, o)
	if panicked != nil || told(err) != toldLeft || !errors.Is(err, ruleBig) {
		t.Errorf("panicking compensation: got error %v and panic %v, want a CompensationError for ruleBig and no panic", err, panicked)
	}
	if s := w.toTheEnd(r); s.Dead != 1 {
		t.Errorf("relay stats = %+v, want 1 dead saga", s)
	}
	w.check(o, told(err))
}

// The caller's context may end at any point: what was done is undone all the same.
func TestCallersContextEndsAtEachPoint(t *testing.T) { // not parallel: it sets the fault point
	w := newWorld(t)
	x := w.executor()
	for at, reached := 1, true; reached; at++ {
		for _, fail := range []string{"", "save"} {
			ctx, cancel := context.WithCancel(t.Context())
			points := 0
			saga.SetFaultPoint(func(string) {
				points++
				if points == at {
					cancel()
				}
			})
			o := w.order(fail, ok, ok)
			_, err := execute(ctx, x, o)
			saga.SetFaultPoint(nil)
			cancel()
			if got := told(err); got == toldUnknown || got == toldLeft {
				t.Errorf("cancelled at point %d: got %v, want a commit or a complete rollback", at, err)
			}
			w.check(o, told(err))
			reached = points >= at
		}
	}
}

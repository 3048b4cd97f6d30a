//go:build full

package saga_test

import (
	"context"
	"slices"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"jetmesh/saga"
)

// history is what happens to one saga.
type history struct {
	modes  []string
	fail   string
	stands int // the point at which its executor stands still until a relay has been there; 0: none
	ends   int // the point at which its caller's context ends
	passes int // of the relay meanwhile
}

// model says what must come of a history, given at which point, by name, the executor stood still.
func (h history) model(stood string, first bool) (committed bool, may []string) {
	called := len(h.modes)
	for i, m := range h.modes {
		if m == refuse || m == lost || m == dropped || m == late {
			called = i
			break
		}
	}
	works := called == len(h.modes) && h.fail == ""
	// Before the decision stands in the row, and after the header does, a relay decides otherwise.
	taken := stood != "" && !first && slices.Contains([]string{"append", "appended", "called", "begin"}, stood)
	switch {
	case works && !taken && h.ends == 0:
		return true, []string{toldOK}
	case taken, h.ends > 0, stood != "":
		return false, []string{toldOriginal, toldLeft}
	}
	if h.fail == "apply" {
		called = min(called, 1)
	}
	for _, m := range h.modes[:min(called, len(h.modes))] {
		if m == undoFails {
			return false, []string{toldLeft}
		}
	}
	return false, []string{toldOriginal}
}

// Random histories end as the model says. A failure prints its seed, which -rapid.seed takes.
//
//test:race
func TestRandomHistories(t *testing.T) { // not parallel: it sets the fault point
	w := newWorld(t)
	rapid.Check(t, w.randomHistory(w.executor(), w.relay()))
}

// randomHistory plays one, and compares it with the model.
func (w *world) randomHistory(x *saga.Executor, r *saga.Relay) func(rt *rapid.T) {
	return func(rt *rapid.T) {
		defer saga.SetFaultPoint(nil)
		h := history{
			modes:  rapid.SliceOfN(rapid.SampledFrom([]string{ok, ok, ok, twice, refuse, lost, dropped, late, undoOnce, undoFails}), 1, 3).Draw(rt, "modes"),
			fail:   rapid.SampledFrom([]string{"", "", "", "rule", "save", "conflict", "unique", "deferred", "apply"}).Draw(rt, "fail"),
			stands: rapid.IntRange(0, 24).Draw(rt, "stands still at"),
			passes: rapid.IntRange(1, 3).Draw(rt, "passes"),
		}
		if rapid.IntRange(0, 4).Draw(rt, "the context ends") == 0 {
			h.ends = rapid.IntRange(1, 20).Draw(rt, "ends at")
		}
		o := w.order(h.fail, h.modes...)
		stood, at, err := w.play(x, r, o, &h)
		w.part.deliver(context.Background())
		w.toTheEnd(r)
		w.part.deliver(context.Background())
		s := w.check(o, told(err))
		committed, may := h.model(stood, at == 1)
		if h.ends > 0 { // it may have ended too late to matter
			may = append(may, toldOK)
			committed = s.committed
		}
		if s.committed != committed || !slices.Contains(may, told(err)) {
			rt.Errorf("%+v, stood at %q (%d): committed %v, told %s: %v; the model says %v, %v", h, stood, at, s.committed, told(err), err, committed, may)
		}
		for i, m := range h.modes {
			if s.effects[i+1] && !s.committed && m != undoFails {
				rt.Errorf("%+v, stood at %q: effect %d is left", h, stood, i+1)
			}
		}
		if w.t.Failed() {
			rt.FailNow()
		}
	}
}

// play executes an order. It returns at which point the executor stood still, if it came there.
func (w *world) play(x *saga.Executor, r *saga.Relay, o *order, h *history) (stood string, at int, err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	standing, goOn := make(chan string, 1), make(chan struct{})
	var mu sync.Mutex
	points := 0
	saga.SetFaultPoint(func(name string) {
		mu.Lock()
		points++
		n := points
		mu.Unlock()
		if n == h.ends {
			cancel()
		}
		if n == h.stands {
			standing <- name
			<-goOn
		}
	})
	ended := make(chan error, 1)
	go func() {
		_, err := execute(ctx, x, o)
		ended <- err
	}()
	select {
	case stood = <-standing:
		at = h.stands
		for range h.passes {
			w.expireFree()
			if _, err := r.RunOnce(context.Background()); err != nil {
				w.t.Error(err)
			}
		}
		close(goOn)
		err = <-ended
	case err = <-ended:
		close(goOn)
	}
	return stood, at, err
}

//go:build full

package saga_test

import (
	"testing"

	"jetmesh/saga"
)

// A process that is killed before or after each write, call and commit leaves a saga that the relay ends as it must.
func TestSagaSurvivesAKillAtEachPoint(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		fail string
		mode []string
	}{
		{"that commits", "", []string{ok, ok}},
		{"that breaks a rule", "rule", []string{ok, ok}},
		{"whose call gets no answer", "", []string{ok, lost}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			r := w.relay()
			first := w.order(c.fail, c.mode...)
			clean := w.child(spec(first))
			w.check(first, clean.told)
			if clean.points < 10 {
				t.Fatalf("only %d points were found", clean.points)
			}
			for at := 1; at <= clean.points; at++ {
				o := w.order(c.fail, c.mode...)
				s := spec(o)
				s.At = at
				if got := w.child(s); !got.killed {
					t.Fatalf("it was not killed at point %d", at)
				}
				w.toTheEnd(r)
				first := w.check(o, toldNothing)
				again := o.command()
				again.ID = o.ID
				again.Request = "ada"
				err := saga.Execute(t.Context(), w.executor(), again)
				if first.id != "" && (o.saga != "" || first.committed != (err == nil)) {
					t.Errorf("killed at point %d, %s: the repeated request began saga %q, and was told %v", at, first.outcome, o.saga, err)
				}
			}
		})
	}
}

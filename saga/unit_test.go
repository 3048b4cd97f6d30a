package saga_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"jetmesh/saga"
)

// Several aggregates are saved together or not at all, and their broken rules come back together.
func TestUnitIsAllOrNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.executor()
	for _, c := range []struct {
		fail [2]string
		want error
	}{{[2]string{"", ""}, nil}, {[2]string{"", "conflict"}, saga.ErrConflict}, {[2]string{"save", ""}, errSave}} {
		a, b := w.order(c.fail[0]), w.order(c.fail[1], ok)
		u := x.Unit()
		saga.Add(u, a.command())
		saga.Add(u, b.command())
		if err := u.Commit(t.Context()); err != c.want {
			t.Errorf("fail %v: Commit = %v, want %v", c.fail, err, c.want)
		}
		if err := u.Commit(t.Context()); err != saga.ErrUnitDone {
			t.Errorf("second Commit = %v, want ErrUnitDone", err)
		}
		if _, err := u.DryRun(t.Context()); err != saga.ErrUnitDone {
			t.Errorf("DryRun after Commit = %v, want ErrUnitDone", err)
		}
		n := query[int](w, `select count(*)::int from orders where id in ($1, $2)`, a.ID, b.ID)
		events := query[int](w, `select count(*)::int from mesh.outbox where aggregate_id in ($1, $2)`, a.ID, b.ID)
		if want := map[bool]int{true: 2}[c.want == nil]; n != want || events != want {
			t.Errorf("%v: %d orders, %d events, want %d", c.fail, n, events, want)
		}
		checked("events-match-commit")
	}
	a, b := w.order("rule", ok), w.order("rule")
	u := x.Unit()
	saga.Add(u, a.command())
	saga.Add(u, b.command())
	err := u.Commit(t.Context())
	if n := strings.Count(fmt.Sprint(err), "is too big"); n != 2 || !errors.Is(err, ruleBig) {
		t.Errorf("Commit = %v, want ruleBig for both aggregates", err)
	}
	if err := x.Unit().Commit(t.Context()); err != nil {
		t.Errorf("Commit of an empty unit = %v, want nil", err)
	}
}

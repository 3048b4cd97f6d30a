//go:build full

package saga_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"jetmesh/outbox"
	"jetmesh/saga"
)

// Lists, details and counts are what an operator sees.
func TestOperatorSeesSagas(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.executor()
	var names []string
	for range 5 {
		o := w.order("", ok)
		if _, err := execute(t.Context(), x, o); err != nil {
			t.Fatal(err)
		}
		names = append(names, o.ID)
	}
	left := w.fail(undoFails)
	op := saga.Operator{DB: w.pool}
	var listed []string
	for cursor := ""; ; {
		page, err := op.List(t.Context(), saga.Filter{Outcome: saga.OutcomeCommitted}, 2, cursor)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range page.Items {
			listed = append(listed, s.Name)
		}
		cursor = page.NextCursor
		if cursor == "" {
			break
		}
	}
	slices.Reverse(listed)
	if !slices.Equal(listed, names) {
		t.Errorf("listed %v, want %v", listed, names)
	}
	page, err := op.List(t.Context(), saga.Filter{Outcome: saga.OutcomeAborting, Name: left.ID}, 0, "")
	if err != nil || len(page.Items) != 1 || page.Items[0].DueAt.IsZero() {
		t.Fatalf("List = %+v, %v; want one saga with a due time", page, err)
	}
	d, err := op.Get(t.Context(), page.Items[0].ID)
	if err != nil || d.Steps != 1 || d.StepList[0].State != saga.StepFailed || d.StepList[0].Attempts != 1 || !d.StepList[0].Answered || !strings.Contains(d.Cause, "too big") {
		t.Errorf("Get = %+v, %v; want one answered step that failed once, and the broken rule as the cause", d, err)
	}
	if s, err := op.Summary(t.Context()); err != nil || s != (saga.Summary{Aborting: 1}) {
		t.Errorf("Summary = %+v, %v; want 1 aborting saga", s, err)
	}
	if _, err := op.Replay(t.Context(), d.ID, saga.Decision{}); err != nil {
		t.Error(err)
	}
	var refused *saga.StateError
	for _, id := range []string{"x", "01a2300f-05a4-751e-8595-b00ae657b56f"} {
		if _, err := op.Replay(t.Context(), id, saga.Decision{}); !errors.Is(err, saga.ErrNotFound) {
			t.Errorf("Replay(%s) = %v, want ErrNotFound", id, err)
		}
	}
	done, err := op.List(t.Context(), saga.Filter{Name: names[0]}, 0, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := op.Replay(t.Context(), done.Items[0].ID, saga.Decision{}); !errors.As(err, &refused) {
		t.Errorf("Replay of a committed saga = %v, want a StateError", err)
	}
	if _, err := op.SkipStep(t.Context(), d.ID, 7, saga.Decision{By: "ann"}); !errors.Is(err, saga.ErrNotFound) {
		t.Errorf("SkipStep of a missing step = %v, want ErrNotFound", err)
	}
}

// Taking the tables back is refused while sagas are open.
func TestMigrateDownIsRefusedWhileSagasAreOpen(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.fail(undoFails)
	w.exec(`delete from mesh.outbox`)
	conn, err := w.pool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn.Conn(), 2, false); err == nil || !strings.Contains(err.Error(), "sagas") {
		t.Errorf("MigrateDown = %v, want an error about open sagas", err)
	}
	w.exec(`update mesh.saga set outcome = 'compensated'`)
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn.Conn(), 2, false); err != nil {
		t.Error(err)
	}
}

// Old sagas go, others stay.
func TestPurgeDeletesWhatIsOld(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	old, fresh, dead := w.order("", ok), w.order("", ok), w.order("", ok)
	for _, o := range []*order{old, fresh, dead} {
		if _, err := execute(t.Context(), w.executor(), o); err != nil {
			t.Fatal(err)
		}
	}
	w.exec(`alter table mesh.saga disable trigger audit`)
	w.exec(`update mesh.saga_step set saga_id = ('00000000-0000-7000-8000-00000000000' || right(h.name, 1))::uuid from (select id, name from mesh.saga) h where h.id = saga_id and h.name <> $1`, fresh.ID)
	w.exec(`update mesh.saga set id = ('00000000-0000-7000-8000-00000000000' || right(name, 1))::uuid, settled_at = now() - interval '8 days' where name <> $1`, fresh.ID)
	w.exec(`update mesh.saga set outcome = 'dead' where name = $1`, dead.ID)
	if err := w.relay().Purge(t.Context()); err != nil {
		t.Fatal(err)
	}
	left := query[string](w, `select string_agg(name, ' ' order by name) from mesh.saga`)
	if want := fresh.ID + " " + dead.ID; left != want {
		t.Errorf("left are %s, want %s", left, want)
	}
	if n := query[int](w, `select count(*)::int from mesh.saga_step`); n != 2 {
		t.Errorf("%d steps are left, want 2", n)
	}
}

// A barrier forgets a key as a whole, and none whose saga may be compensated yet: a compensation would be taken for an empty one.
func TestPurgeKeepsTheBarrierOfDeadSagas(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	if _, err := execute(t.Context(), w.executor(), w.order("", ok)); err != nil {
		t.Fatal(err)
	}
	w.fail(undoFails)
	w.toTheEnd(w.relay())
	dead := query[string](w, `select id::text from mesh.saga where outcome = 'dead'`) + "/1"
	committed := query[string](w, `select id::text from mesh.saga where outcome = 'committed'`) + "/1"
	gone, halfOld := saga.Key{Saga: uuid.NewString(), Seq: 1}.String(), saga.Key{Saga: uuid.NewString(), Seq: 1}.String()
	for _, key := range []string{dead, committed, gone, halfOld} {
		w.exec(`insert into mesh.barrier (key, op, by, created_at) values ($1, 'forward', 'forward', now() - interval '1 year')`, key)
	}
	w.exec(`insert into mesh.barrier (key, op, by) values ($1, 'compensate', 'compensate')`, halfOld)
	w.exec(`insert into mesh.barrier (key, op, by, created_at) values ($1, 'compensate', 'compensate', now() - interval '1 year')`, gone)
	if err := w.relay().Purge(t.Context()); err != nil {
		t.Fatal(err)
	}
	left := query[map[string]int](w, `select json_object_agg(key, n) from (select key, count(*) as n from mesh.barrier group by key) k`)
	if want := map[string]int{dead: 1, halfOld: 2}; !maps.Equal(left, want) {
		t.Errorf("left are %v, want %v", left, want)
	}
}

package saga_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/saga"
)

// An append waits for a claim that has not committed, and then is refused; so are all other writes of a stale epoch.
func TestStaleEpochWritesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	log := w.executor().SagaLog()
	ctx := t.Context()
	ref := saga.SagaRef{ID: uuid.NewString(), Epoch: 1}
	h := saga.SagaHeader{Name: "stale", Owner: "a", TraceID: "t", Lease: time.Minute}
	h.ID, h.Epoch = ref.ID, ref.Epoch
	step := saga.LoggedStep{Seq: 1, Code: "get-thing", Request: []byte(`{}`)}
	if err := log.Begin(ctx, h, step); err != nil {
		t.Fatal(err)
	}
	tx, err := w.pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	if _, err := tx.Exec(ctx, `update mesh.saga set outcome = 'aborting', epoch = epoch + 1, owner = 'b' where id = $1`, h.ID); err != nil {
		t.Fatal(err)
	}
	appended := make(chan error, 1)
	step.Seq = 2
	go func() {
		appended <- log.Append(context.Background(), ref, &saga.CallOutcome{Seq: 1, State: saga.StepExecuted, Result: []byte(`{}`)}, step)
	}()
	waits := func() bool {
		return query[bool](w, `select exists (select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock')`)
	}
	meshtest.Await(t, "the append to wait for the claim", func() bool { return waits() || len(appended) > 0 })
	if err := tx.Commit(ctx); err != nil {
		t.Fatal(err)
	}
	if err := <-appended; err != saga.ErrFenced {
		t.Errorf("invariant epoch-fence: Append = %v, want ErrFenced", err)
	}
	before := query[string](w, `select string_agg(row(h, s)::text, ' ') from mesh.saga h join mesh.saga_step s on s.saga_id = h.id`)
	for name, write := range map[string]func() error{
		"start":  func() error { return log.Start(ctx, ref, 1) },
		"end":    func() error { return log.End(ctx, ref, 1, saga.StepCompensated, "") },
		"close":  func() error { return log.Close(ctx, ref, true) },
		"leave":  func() error { return log.Close(ctx, ref, false) },
		"extend": func() error { return log.Extend(ctx, ref, time.Hour) },
		"decide": func() error {
			tx, err := w.pool.Begin(ctx)
			if err != nil {
				return err
			}
			return errors.Join(log.Decide(ctx, tx, ref, &saga.CallOutcome{Seq: 1}), tx.Commit(ctx))
		},
	} {
		if err := write(); !errors.Is(err, saga.ErrFenced) {
			t.Errorf("invariant epoch-fence: %s = %v, want ErrFenced", name, err)
		}
		checked("epoch-fence")
	}
	if d, err := log.Settle(ctx, h, nil, "late"); err != nil || d.Ours || d.Outcome != saga.OutcomeAborting {
		t.Errorf("invariant epoch-fence: Settle = %+v, %v; want an aborting saga that is not ours", d, err)
	}
	if after := query[string](w, `select string_agg(row(h, s)::text, ' ') from mesh.saga h join mesh.saga_step s on s.saga_id = h.id`); after != before {
		t.Errorf("invariant epoch-fence: a stale epoch changed\n%s\nto\n%s", before, after)
	}
}

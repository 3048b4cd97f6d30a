package saga_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/saga"
)

// An append waits for a claim that has not committed, and then is refused; so are all other writes of a stale epoch.
func TestStaleEpochWritesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	log, err := saga.NewLog(w.pool, "")
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	h := saga.Header{Ref: saga.Ref{ID: uuid.NewString(), Epoch: 1}, Name: "stale", Owner: "a", TraceID: "t", Lease: time.Minute}
	step := saga.Step{Seq: 1, Code: "get-thing", Request: []byte(`{}`)}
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
		appended <- log.Append(context.Background(), h.Ref, &saga.Done{Seq: 1, State: saga.StepExecuted, Result: []byte(`{}`)}, step)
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
		"start":  func() error { return log.Start(ctx, h.Ref, 1) },
		"end":    func() error { return log.End(ctx, h.Ref, 1, saga.StepCompensated, "") },
		"close":  func() error { return log.Close(ctx, h.Ref, true) },
		"leave":  func() error { return log.Close(ctx, h.Ref, false) },
		"extend": func() error { return log.Extend(ctx, h.Ref, time.Hour) },
		"decide": func() error {
			tx, err := w.pool.Begin(ctx)
			if err != nil {
				return err
			}
			return errors.Join(log.Decide(ctx, tx, h.Ref, &saga.Done{Seq: 1}), tx.Commit(ctx))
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

// A relay's claim raises the epoch: whoever compensated before, and comes back, may not go on, though the saga is still aborting.
func TestClaimFencesTheFormerOwner(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	log, err := saga.NewLog(w.pool, "")
	if err != nil {
		t.Fatal(err)
	}
	o := w.fail(ok, undoFails)
	id := query[string](w, `select id::text from mesh.saga where name = $1`, o.ID)
	for range 2 {
		former := saga.Ref{ID: id, Epoch: query[int64](w, `select epoch from mesh.saga`)}
		w.expire()
		if s, err := w.relay().RunOnce(t.Context()); err != nil || s.Failed != 1 {
			t.Fatalf("RunOnce = %+v, %v; want 1 failed pass", s, err)
		}
		for name, write := range map[string]func() error{
			"start":  func() error { return log.Start(t.Context(), former, 2) },
			"end":    func() error { return log.End(t.Context(), former, 2, saga.StepCompensated, "") },
			"close":  func() error { return log.Close(t.Context(), former, false) },
			"extend": func() error { return log.Extend(t.Context(), former, time.Hour) },
		} {
			if err := write(); err != saga.ErrFenced {
				t.Errorf("invariant epoch-fence: %s = %v, want ErrFenced", name, err)
			}
			checked("epoch-fence")
		}
	}
}

// A slow saga keeps its lease; when it is lost, the call under way ends.
//
//test:race
func TestLeaseIsKeptUntilItIsLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.exec(`alter table mesh.saga disable trigger audit`)
	calling := make(chan struct{})
	reg := new(saga.Registry)
	saga.MustRegister(reg, saga.Action[*order, thing, answer]{
		Code: "get-thing",
		Forward: func(ctx context.Context, _ saga.Key, _ *order, _ thing) (a answer, err error) {
			close(calling)
			<-ctx.Done()
			return a, context.Cause(ctx)
		},
		Compensate: func(context.Context, saga.Key, thing, *answer) error { return nil },
		Timeout:    time.Hour,
	})
	o := w.order("", ok)
	ended := make(chan error, 1)
	x := w.executor(func(c *saga.Config) {
		c.Registry = reg
		c.Lease = time.Second
	})
	go func() { _, err := execute(context.Background(), x, o); ended <- err }()
	<-calling
	due := func() time.Time { return query[time.Time](w, `select due_at from mesh.saga`) }
	first := due()
	meshtest.Await(t, "the lease to be renewed", func() bool { return due().After(first) })
	w.exec(`update mesh.saga set outcome = 'aborting', epoch = epoch + 1, owner = 'thief'`)
	if err := <-ended; !errors.Is(err, saga.ErrFenced) {
		t.Errorf("Execute = %v, want ErrFenced", err)
	}
}

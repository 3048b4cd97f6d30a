//go:build full

package saga_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/saga"
)

// A relay's claim raises the epoch: whoever compensated before, and comes back, may not go on, though the saga is still aborting.
func TestClaimFencesTheFormerOwner(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	log := w.executor().SagaLog()
	o := w.fail(ok, undoFails)
	id := query[string](w, `select id::text from mesh.saga where name = $1`, o.ID)
	for range 2 {
		former := saga.SagaRef{ID: id, Epoch: query[int64](w, `select epoch from mesh.saga`)}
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

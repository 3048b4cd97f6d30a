//go:build full

package recovery

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The event has failed twice when NATS loses its store, and the tap comes back before the owner. A process that fails
// an event during the wipe writes its record to the new store, and its outcome may come after the handover.
func TestHandoverAfterALostStoreContinuesTheAttempts(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for name, onlyRecorded := range map[string]bool{"the row has both failures": false, "only the record has the second": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var wiped atomic.Bool
			owner := fixture.QuickRetries(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				switch {
				case d.Attempt > 2:
					return nil
				case d.Attempt == 2 && !wiped.Load():
					return mesh.RetryAfter(10*time.Minute, errors.New("not yet"))
				}
				return errors.New("not yet")
			}))
			before := meshtest.New(t)
			m, stopOwner := before.Handle(owner)
			_, stop := before.Relay(outbox.RelayConfig{})
			id := before.Write(meshtest.Event("orders"))[0].Row.ID
			meshtest.Await(t, "two failures", func() bool { row, _ := before.Row(id); return row.RetryCount == 2 })
			record, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", id)
			if err != nil {
				t.Fatal(err)
			}
			stop()
			stopOwner()
			wiped.Store(true)
			exec(t, before, `update mesh.outbox set next_retry_at = now()`)

			_, nc := natstest.Start(t)
			l := withTapFirst(t, meshtest.On(t, before.Pool, nc))
			if onlyRecorded {
				l.exec(`update mesh.outbox set attempt = 1, retry_count = 1`)
				if _, err := engine.Of(l.Admin).Ledger.Store(t.Context(), record, 0); err != nil {
					t.Fatal(err)
				}
			}
			l.Relay(outbox.RelayConfig{})
			meshtest.Await(t, "the event to be unowned", func() bool { row, _ := l.Row(id); return row.Unowned })
			l.Handle(owner)
			meshtest.Await(t, "the owner's success", func() bool {
				row, _ := l.Row(id)
				return row.Status == outbox.StatusDispatched && !row.Unowned
			})
			if row, failed := l.Row(id); row.RetryCount != 2 || row.Attempt != 3 || len(failed) != 2 {
				t.Errorf("attempt %d succeeded after %d failures, and %d are logged; want 3, 2 and 2", row.Attempt, row.RetryCount, len(failed))
			}
		})
	}
}

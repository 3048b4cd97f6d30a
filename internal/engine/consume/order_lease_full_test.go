//go:build full

package consume

import (
	"context"
	"errors"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/ledger"
)

func TestFormerHolderDoesNotWaitForItsOwnLease(t *testing.T) {
	t.Parallel()
	pool := newPool(t)
	l := newLease(pool.newBindOnlyRunner(&Subscription{Name: "orders"}, zerolog.Nop()))
	for epoch := range uint64(2) {
		ctx, cancel := context.WithTimeout(t.Context(), leaseTTL+leaseMargin)
		_, orderly, ok := l.acquire(ctx, func(err error) { t.Error(err) })
		cancel()
		if !ok || orderly || l.doc.Epoch <= epoch {
			t.Fatalf("acquired %v, orderly %v, epoch %d", ok, orderly, l.doc.Epoch)
		}
	}
}

func TestLeaseIsReleasedAfterARenewalWhoseReplyWasLost(t *testing.T) {
	t.Parallel()
	pool := newPool(t)
	l := newLease(pool.newBindOnlyRunner(&Subscription{Name: "orders"}, zerolog.Nop()))
	ends, _, _ := l.acquire(t.Context(), func(err error) { t.Error(err) })
	unanswered := l
	if _, err := unanswered.renew(t.Context(), ends, nil); err != nil {
		t.Fatal(err)
	}
	if err := l.release(t.Context()); err != nil {
		t.Fatal(err)
	}
	if doc, _, err := l.ledger.ReadLease(t.Context(), "orders"); err != nil || !doc.Released {
		t.Errorf("lease %+v, error %v; want a released lease", doc, err)
	}
}

// Only a process that knows of its lease releases it. Otherwise the next process must wait for the lease to expire.
func TestProcessThatStopsWhileItTakesTheLeaseKnowsOfIt(t *testing.T) {
	t.Parallel()
	pool := newPool(t)
	r := pool.newBindOnlyRunner(&Subscription{Name: "orders"}, zerolog.Nop())
	for range 50 { // the stop races with the write's reply
		ctx, stop := context.WithCancel(t.Context())
		writes, err := r.bus.JS.Conn().Subscribe("$KV.*."+ledger.LeaseKey("orders"), func(*nats.Msg) { stop() })
		if err != nil {
			t.Fatal(err)
		}
		l := newLease(r)
		if _, _, ok := l.acquire(ctx, func(err error) { t.Error(err) }); !ok {
			t.Fatal("the process has written the lease, and does not know that it holds it")
		}
		if err := errors.Join(writes.Unsubscribe(), l.release(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
}

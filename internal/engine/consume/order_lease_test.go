package consume

import (
	"context"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/expiry"
)

func TestNoHandlerStartsAfterTheMachineWasSuspended(t *testing.T) {
	o := &order{leaseDeadline: expiry.After(time.Now(), time.Hour)}
	o.tenure, o.endTenure = context.WithCancel(t.Context())
	if !o.holdsLeaseLocked() {
		t.Fatal("a fresh lease is over")
	}
	o.leaseDeadline.Wall = o.leaseDeadline.Wall.Add(-2 * time.Hour) // only the wall clock went on
	if o.holdsLeaseLocked() || o.tenure.Err() == nil {
		t.Error("the term goes on")
	}
}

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

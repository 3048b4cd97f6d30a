//go:build full

package consume

import (
	"context"
	"testing"

	"github.com/rs/zerolog"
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

package consume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/expiry"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh/meshtype"
)

// A lease selects the one active process of an ordered subscription. It is stored under the key
// <subscription>.order.lease in the bucket of failure records. The holder renews it by compare-and-set every
// leaseRenewInterval, and retries a failed renewal after leaseRetryDelay.
//
// Each process uses its own clock. The holder's lease lasts for leaseTTL from the start of its last successful write.
// The others take over when the document has not changed for leaseTTL plus leaseMargin. leaseTTL is longer than a pull
// request lives, so a frozen process receives nothing after another has taken over.
const (
	leaseTTL           = 7 * time.Second
	leaseMargin        = time.Second
	leaseRenewInterval = 2 * time.Second
	leaseRetryDelay    = 100 * time.Millisecond
	leasePollInterval  = time.Second
)

// The lease document lists failed events, each with the number of events that wait behind it. maxBlockedAggregates
// limits the length of that list.
const maxBlockedAggregates = 1000

type lease struct {
	ledger       *ledger.Ledger
	subscription string
	doc          ledger.LeaseDocument // the document as this process last stored it
	revision     uint64
	handover     *leaseHandover
}

func newLease(r *runner) lease {
	return lease{ledger: r.ledger, subscription: r.sub.Name, doc: ledger.LeaseDocument{Holder: uuid.NewString(), Instance: r.bus.Instance}, handover: &leaseHandover{r: r}}
}

// errStaleLeaseWrite means that a write conflicted with an earlier write of this same process, whose reply was lost.
// The process still holds the lease, and the caller should retry.
var errStaleLeaseWrite = errors.New("mesh: an earlier renewal of the lease had been stored")

// store writes this process's lease document over the given revision. It returns [meshtype.ErrConflict] if another
// process has the lease.
func (l *lease) store(ctx context.Context, revision uint64) error {
	data, err := json.Marshal(l.doc)
	if err != nil {
		return fmt.Errorf("mesh: encode the lease of subscription %s: %w", l.subscription, err)
	}
	revision, err = l.ledger.Put(ctx, ledger.LeaseKey(l.subscription), data, revision)
	if errors.Is(err, meshtype.ErrConflict) {
		doc, stored, err := l.ledger.ReadLease(ctx, l.subscription)
		if err != nil {
			return err
		}
		if doc == nil || doc.Holder != l.doc.Holder || doc.Epoch != l.doc.Epoch {
			return meshtype.ErrConflict
		}
		l.revision = stored
		return errStaleLeaseWrite
	}
	if err != nil {
		return err
	}
	l.revision = revision
	return nil
}

// acquire waits for the lease. It returns the lease's deadline, and whether the previous holder released it; ok is
// false if ctx ended. It retries after errors, and passes permission errors to denied.
func (l *lease) acquire(ctx context.Context, denied func(error)) (ends expiry.Deadline, orderly, ok bool) {
	var seen uint64
	var seenAt time.Time
	for ctx.Err() == nil {
		looking, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
		doc, revision, err := l.ledger.ReadLease(looking, l.subscription)
		cancel()
		if err == nil && (revision != seen || seenAt.IsZero()) {
			seen = revision
			seenAt = time.Now()
		}
		// If the lease still names this process, no other process has taken it, so there is no need to wait.
		if err == nil && (doc == nil || doc.Released && l.handover.mayTake(doc.Needs) || doc.Holder == l.doc.Holder || time.Since(seenAt) > leaseTTL+leaseMargin) {
			l.handover.noteUnclaimedOffer(doc) // call before the write, because the write's reply may be lost
			began := time.Now()
			l.doc.Epoch = 1
			l.doc.Since = time.Now()
			l.doc.Released = false
			l.doc.Waiting = nil
			if doc != nil {
				l.doc.Epoch = doc.Epoch + 1
			}
			// A stop must not cancel the write: the server may store it, and nobody would release the lease.
			writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), natsconn.PublishTimeout)
			err = l.store(writing, revision)
			cancel()
			if err == nil {
				return expiry.After(began, leaseTTL), doc != nil && doc.Released, true
			}
		}
		look := leasePollInterval
		if errors.Is(err, nats.ErrPermissionViolation) {
			denied(err)
			look = 5 * leasePollInterval
		} else if err == nil {
			look = min(look, max(time.Until(seenAt.Add(leaseTTL+leaseMargin)), time.Millisecond))
		}
		retry.Sleep(ctx, look)
	}
	return expiry.Deadline{}, false, false
}

// renew makes one attempt to extend the lease before it expires, and returns the new deadline.
func (l *lease) renew(ctx context.Context, ends expiry.Deadline, waiting map[string]int) (expiry.Deadline, error) {
	began := time.Now()
	ctx, cancel := context.WithDeadline(ctx, minTime(ends.Monotonic, began.Add(natsconn.PublishTimeout)))
	defer cancel()
	l.doc.Waiting = waiting
	if err := l.store(ctx, l.revision); err != nil {
		return ends, err
	}
	return expiry.After(began, leaseTTL), nil
}

// release marks the lease as released, so that the next process can take it at once.
func (l *lease) release(ctx context.Context) error {
	l.doc.Released = true
	l.doc.Waiting = nil
	l.doc.Needs = l.handover.offered()
	for {
		// Stopping cancels a renewal in flight, which the server may still store.
		if err := l.store(ctx, l.revision); !errors.Is(err, errStaleLeaseWrite) {
			return err
		}
	}
}

func minTime(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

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

	canUseDatabases func(context.Context) bool
	fitSince        time.Time // since when this standby can use its databases while the holder cannot; zero if not
}

func newLease(r *runner) lease {
	return lease{
		ledger: r.ledger, subscription: r.sub.Name, doc: ledger.LeaseDocument{Holder: uuid.NewString(), Instance: r.bus.Instance},
		handover: &leaseHandover{r: r}, canUseDatabases: r.canUseDatabases,
	}
}

// errStaleLeaseWrite means that a write conflicted with an earlier write of this same process, whose reply was lost.
// The process still holds the lease, and the caller should retry.
var errStaleLeaseWrite = errors.New("mesh: an earlier renewal of the lease had been stored")

// store writes this process's lease document over the given revision. It returns [meshtype.ErrConflict] if another
// process has the lease, or is its successor.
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
		if doc == nil || doc.Holder != l.doc.Holder || doc.Epoch != l.doc.Epoch || doc.Successor != "" {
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
		if err == nil {
			err = l.relieve(ctx, doc, revision)
		}
		free := seenAt.Add(l.waitFor(doc))
		if err == nil && !time.Now().Before(free) {
			l.handover.noteUnclaimedOffer(doc) // call before the write, because the write's reply may be lost
			began := time.Now()
			l.doc.Epoch = 1
			l.doc.Since = time.Now()
			l.doc.Released = false
			l.doc.Waiting = nil
			l.doc.CutOff = false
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
			look = min(look, max(time.Until(free), time.Millisecond))
		}
		retry.Sleep(ctx, look)
	}
	return expiry.Deadline{}, false, false
}

// waitFor returns how long a lease must stay unchanged before this process may take it.
func (l *lease) waitFor(doc *ledger.LeaseDocument) time.Duration {
	const expired = leaseTTL + leaseMargin
	switch {
	case doc == nil, doc.Released && l.handover.mayTake(doc.Needs):
		return 0
	case doc.Successor == "" && doc.Holder == l.doc.Holder: // no other process has taken it
		return 0
	case doc.Successor == "" || doc.Successor == l.doc.Holder:
		return expired
	}
	return 2 * expired // the successor goes first
}

// relieve names this process as the successor of a holder that is cut off from its database, once this process has
// been able to use its own for standbyPatience.
func (l *lease) relieve(ctx context.Context, doc *ledger.LeaseDocument, revision uint64) error {
	needed := doc != nil && doc.CutOff && !doc.Released && doc.Successor == "" && doc.Holder != l.doc.Holder
	if !needed || !l.canUseDatabases(ctx) {
		l.fitSince = time.Time{}
		return nil
	}
	if l.fitSince.IsZero() {
		l.fitSince = time.Now()
	}
	if time.Since(l.fitSince) < standbyPatience {
		return nil
	}
	ended := *doc
	ended.Successor = l.doc.Holder
	data, err := json.Marshal(ended)
	if err != nil {
		return fmt.Errorf("mesh: encode the lease of subscription %s: %w", l.subscription, err)
	}
	_, err = l.ledger.Put(ctx, ledger.LeaseKey(l.subscription), data, revision)
	return err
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

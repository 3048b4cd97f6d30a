package mesh

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/jsx/kv"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// failedAgain reports whether the event has failed since a job replayed it, and has had no operator decision since.
func failedAgain(r *meshtype.Record) bool {
	return r.DecisionID != "" && r.Status == meshtype.RecordFailed && !r.Marked
}

// lastAttempt is the number of the last attempt that was recorded.
func lastAttempt(r *meshtype.Record) int {
	if len(r.Attempts) == 0 {
		return 0
	}
	return r.Attempts[len(r.Attempts)-1].Number
}

// overtook reports whether the record holds an attempt of this instance, and a later one.
func overtook(r *meshtype.Record, attempt int, instance string) bool {
	return r != nil && lastAttempt(r) > attempt &&
		slices.ContainsFunc(r.Attempts, func(a meshtype.Attempt) bool { return a.Number == attempt && a.Instance == instance })
}

func newRecord(e *event.Event, subscription string, now time.Time) *meshtype.Record {
	return &meshtype.Record{
		Status: meshtype.RecordStarted, EventID: e.ID, Subscription: subscription, Source: e.Source, Consumer: e.Consumer, EventType: e.Type,
		AggregateType: e.AggregateType, AggregateID: e.AggregateID, IdempotencyKey: e.IdempotencyKey, TraceID: e.TraceID, CreatedAt: now,
	}
}

// conclude adds an attempt that has ended, at a durable or a queue. f is nil for a success.
func conclude(r *meshtype.Record, a meshtype.Attempt, f *invoke.Failure, b event.Backoff) {
	r.Status, r.Starts, r.NextRetryAt = meshtype.RecordDispatched, 0, time.Time{}
	r.ErrorCode, r.ErrorMessage, r.Exhausted = "", "", false
	if f != nil {
		r.FailWith(f, b)
		a.ErrorCode, a.ErrorMessage = r.ErrorCode, r.ErrorMessage
	}
	r.Attempts = append(r.Attempts, a)
	r.Attempts = r.Attempts[max(0, len(r.Attempts)-wire.KeptAttempts):]
}

// Ledger reads and writes records. Reads ask the stream's leader: the bucket has no
// direct access, see [Topology].
type Ledger struct {
	*kv.Bucket
	bus  *bus.Bus
	fill fill
}

// NewLedger opens the bucket of failure records.
func NewLedger(b *bus.Bus) *Ledger {
	return &Ledger{Bucket: kv.Open(b.JS, b.Names.FailuresBucket()), bus: b}
}

func (l *Ledger) RecordSubject(subscription, eventID string) string {
	return l.Subject(subscription + "." + eventID)
}

// Record returns nil without error when there is no record. The revision is 0 only where there
// never was one: a deleted record has the revision of its deletion.
func (l *Ledger) Record(ctx context.Context, subscription, eventID string) (r *meshtype.Record, revision uint64, err error) {
	data, revision, found, err := l.Get(ctx, subscription+"."+eventID)
	if !found {
		return nil, revision, err
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, 0, fmt.Errorf("mesh: failure record of event %s: %w: %w", eventID, meshtype.ErrUnreadable, err)
	}
	return r, revision, nil
}

// Store stores the record if its revision is still the given one, else [ErrConflict]. Of a
// record that is larger than the server's max_payload the oldest attempts go.
func (l *Ledger) Store(ctx context.Context, r *meshtype.Record, revision uint64) (uint64, error) {
	data, err := l.encode(r)
	if err != nil {
		return 0, err
	}
	return l.Put(ctx, recordKey(r), data, revision)
}

func recordKey(r *meshtype.Record) string { return r.Subscription + "." + r.EventID }

func (l *Ledger) encode(r *meshtype.Record) ([]byte, error) {
	for {
		data, err := json.Marshal(r)
		if err != nil {
			return nil, fmt.Errorf("mesh: encode failure record of event %s: %w", r.EventID, err)
		}
		if len(data) <= int(l.JS.Conn().MaxPayload())-wire.HeaderRoom || len(r.Attempts) <= 1 {
			return data, nil
		}
		r.Attempts = r.Attempts[1:]
	}
}

// IsConflict recognises a lost compare-and-set: 10071 from a single server, 10164 from a
// cluster under contention.
//
// Deprecated: [Documents.Put] returns [ErrConflict].
func IsConflict(err error) bool {
	return kv.IsConflict(err)
}

package ledger

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// Ledger reads and writes records. Reads ask the stream's leader: the bucket has no
// direct access, see [mesh.Topology].
type Ledger struct {
	*kv.Bucket
	bus   *bus.Bus
	usage bucketUsage
}

// New opens the bucket of failure records.
func New(b *bus.Bus) *Ledger {
	return &Ledger{Bucket: kv.Open(b.JS, b.Names.FailuresBucket()), bus: b}
}

// RecordSubject is the subject of an event's record. The arguments may be wildcards.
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

// Store writes the record, or returns [mesh.ErrConflict] if it is no longer at revision. It drops the oldest
// attempts if the record would exceed the server's max_payload.
func (l *Ledger) Store(ctx context.Context, r *meshtype.Record, revision uint64) (uint64, error) {
	data, err := l.encode(r)
	if err != nil {
		return 0, err
	}
	return l.Put(ctx, RecordKey(r), data, revision)
}

// StoreOnce is [Ledger.Store] for a caller that repeats the write after an error. If only an earlier try's answer was
// lost, the write conflicts with itself, and StoreOnce returns the revision of that try.
func (l *Ledger) StoreOnce(ctx context.Context, r *meshtype.Record, revision uint64) (uint64, error) {
	data, err := l.encode(r)
	if err != nil {
		return 0, err
	}
	written, err := l.Put(ctx, RecordKey(r), data, revision)
	if !errors.Is(err, mesh.ErrConflict) {
		return written, err
	}
	stored, current, _, err := l.Get(ctx, RecordKey(r))
	switch {
	case err != nil:
		return 0, err
	case bytes.Equal(stored, data): // UpdatedAt tells the writes of two deliveries apart
		return current, nil
	case current == revision: // a cluster has yet to apply the conflicting write, which may be the earlier try
		return 0, fmt.Errorf("mesh: another write of the failure record of event %s is under way", r.EventID)
	}
	return 0, mesh.ErrConflict
}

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

// source returns a reader for the bucket's subjects that match filter.
func (l *Ledger) source(filter string) streamread.Source {
	return streamread.Source{JS: l.JS, Stream: l.Stream, Subject: filter}
}

// each calls fn with the last message of every subject that matches.
func (l *Ledger) each(ctx context.Context, filter string, fn func(*streamread.Message)) error {
	err := l.source(filter).All(ctx, func(msg *streamread.Message) bool { fn(msg); return true })
	if err != nil {
		return fmt.Errorf("mesh: list failure records: %w", err)
	}
	return nil
}

// IDs lists the events of a subscription that have a record.
func (l *Ledger) IDs(ctx context.Context, subscription string) (map[string]bool, error) {
	prefix := l.RecordSubject(subscription, "")
	records := l.source(prefix + "*")
	records.HeadersOnly = true
	ids := map[string]bool{}
	err := l.Use(ctx, func(s jetstream.Stream) error {
		records.Opened = s
		return records.All(ctx, func(msg *streamread.Message) bool {
			ids[strings.TrimPrefix(msg.Subject, prefix)] = true
			return true
		})
	})
	if err != nil {
		return nil, fmt.Errorf("mesh: list failure records: %w", err)
	}
	return ids, nil
}

// EachRecord calls fn with every failure record and its revision, in no particular order. fn must not block.
func (l *Ledger) EachRecord(ctx context.Context, fn func(rec *meshtype.Record, revision uint64)) error {
	return l.each(ctx, l.RecordSubject("*", "*"), func(msg *streamread.Message) {
		if msg.Deleted() {
			return
		}
		rec := &meshtype.Record{}
		if json.Unmarshal(msg.Data, rec) == nil && rec.EventID != "" {
			fn(rec, msg.Seq)
		}
	})
}

// ForgetRecord deletes a failure record and its open decision, unless the record has changed since revision.
func (l *Ledger) ForgetRecord(ctx context.Context, subscription, eventID string, revision uint64) error {
	// A decision is stored before its record, so one that is newer than the record stays, too.
	return kv.Purge(ctx, l.bus.JS, l.Stream, kv.Version{Subject: l.RecordSubject(subscription, eventID), Revision: revision},
		kv.Version{Subject: l.DecisionSubject(subscription, eventID), Revision: revision})
}

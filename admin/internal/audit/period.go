package audit

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// These constants bound how far the time at which an audit entry was stored can be from the entry's own time. Clocks
// differ, and logins during an outage are stored when it ends.
const (
	maxStoredEarly = time.Hour
	maxStoredLate  = 24 * time.Hour
)

// periodRange returns the range of sequences [first, before) that can hold entries of the filter's period.
func (a *Log) periodRange(ctx context.Context, f Filter, state jetstream.StreamState, end uint64) (first, before uint64, err error) {
	if !f.To.IsZero() && !f.From.Before(f.To) {
		return 0, 0, &mesh.FieldError{Field: "from", Reason: "must be earlier than to"}
	}
	first = state.FirstSeq
	before = end
	if at := f.To.Add(maxStoredLate); !f.To.IsZero() && at.Before(state.LastTime) {
		if _, before, err = a.bisect(ctx, at, first, before); err != nil {
			return 0, 0, err
		}
		before = min(before+firstBatch, end) // logins buffered during an outage are stored right after it
	}
	if at := f.From.Add(-maxStoredEarly); at.After(state.FirstTime) {
		first, _, err = a.bisect(ctx, at, first, before)
	}
	return first, before, err
}

// bisect narrows a range of sequences to at most firstBatch, around the first entry that was stored at or after a time.
func (a *Log) bisect(ctx context.Context, at time.Time, low, high uint64) (uint64, uint64, error) {
	entries := source(a.m)
	entries.HeadersOnly = true
	for low+firstBatch < high {
		middle := low + (high-low)/2
		var stored time.Time // stays zero if the entry has just expired
		if err := entries.ReadLog(ctx, middle, middle+1, func(msg *streamread.Message) { stored = msg.Time }); err != nil {
			return 0, 0, fmt.Errorf("admin: read the audit log: %w", err)
		}
		if stored.Before(at) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low, high, nil
}

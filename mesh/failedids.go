package mesh

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/streamread"
)

// failedIDs are the events of a subscription that had a record when its durable was bound, and after
// each reconnect. A server that crashes forgets the deliveries of its last moments (its state of a durable
// reaches the disk up to 100 ms late: measured), and a durable that was made again forgets all of them: an
// event that has failed before is delivered as if for the first time.
type failedIDs struct {
	mu    sync.Mutex
	signs uint64 // of the runner, when the records were listed
	ids   map[string]bool
}

// of reports whether the records were listed under these signs.
func (f *failedIDs) of(signs uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.signs == signs
}

// mayHold reports whether an event, delivered under these signs, may have an older record.
func (f *failedIDs) mayHold(eventID string, signs uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.signs != signs || f.ids[eventID]
}

// load lists the records.
func (f *failedIDs) load(ctx context.Context, l *Ledger, subscription string, signs uint64) error {
	ids, err := l.ids(ctx, subscription)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.signs, f.ids = signs, ids
	return nil
}

// ids lists the events of a subscription that have a record.
func (l *Ledger) ids(ctx context.Context, subscription string) (map[string]bool, error) {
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

package consume

import (
	"context"
	"sync"

	"jetmesh/internal/engine/ledger"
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
func (f *failedIDs) load(ctx context.Context, l *ledger.Ledger, subscription string, signs uint64) error {
	ids, err := l.IDs(ctx, subscription)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.signs, f.ids = signs, ids
	return nil
}

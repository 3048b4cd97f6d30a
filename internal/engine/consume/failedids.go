package consume

import (
	"context"
	"sync"

	"jetmesh/internal/engine/ledger"
)

// failedIDs lists the subscription's events that had a failure record when the durable was bound, or at the latest
// reconnect. Such an event can arrive as a first delivery: a crashed server forgets its latest deliveries (measured: a
// durable's state reaches the disk up to 100 ms late), and a recreated durable forgets them all.
type failedIDs struct {
	mu            sync.Mutex
	interruptions uint64 // the runner's count of disconnects and stalls when the records were listed
	ids           map[string]bool
}

// loadedAt reports whether the list is current: whether it was loaded at the given count of disconnects and stalls.
func (f *failedIDs) loadedAt(interruptions uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.interruptions == interruptions
}

// mayHaveRecord reports whether an event may already have a failure record. interruptions is the runner's count of
// disconnects and stalls when the event arrived. If the list was loaded at another count, any event may have a record.
func (f *failedIDs) mayHaveRecord(eventID string, interruptions uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.interruptions != interruptions || f.ids[eventID]
}

// load lists the ids of the subscription's failure records.
func (f *failedIDs) load(ctx context.Context, l *ledger.Ledger, subscription string, interruptions uint64) error {
	ids, err := l.IDs(ctx, subscription)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.interruptions, f.ids = interruptions, ids
	return nil
}

package ledger

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/jsx/natsconn"
)

// New failure records may fill nine tenths of their bucket. The rest is for records that exist, for leases, and for operators, who could not
// replay or skip anything otherwise, and so make no room.
const recordsTenths = 9

const (
	UsageCheckInterval = 2 * time.Second // between checks; a process checks only when it has a new record to store
	fillTold           = time.Minute     // between log lines
)

// A fill is how full the bucket of failure records was at the last look, for all subscriptions of a mesh.
type fill struct {
	mu      sync.Mutex
	looked  time.Time
	crowded bool
	told    time.Time
}

// HasRoom reports whether the bucket has room for a new record. If the check fails, the last result applies.
func (l *Ledger) HasRoom(ctx context.Context, log zerolog.Logger) bool {
	l.fill.mu.Lock()
	defer l.fill.mu.Unlock()
	if time.Since(l.fill.looked) < UsageCheckInterval {
		return !l.fill.crowded
	}
	// Other failures wait for the answer: by an old one, a burst of them could use up the operators' reserve.
	looking, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	s, err := l.JS.Stream(looking, l.Stream)
	cancel()
	l.fill.looked = time.Now()
	if err != nil {
		return !l.fill.crowded
	}
	info := s.CachedInfo()
	most := info.Config.MaxBytes
	l.fill.crowded = most > 0 && info.State.Bytes > uint64(most)/10*recordsTenths
	if l.fill.crowded {
		l.fill.tellLocked(log, info.Config.Name)
	}
	return !l.fill.crowded
}

// MarkFull notes that the server had no room.
func (l *Ledger) MarkFull(log zerolog.Logger) {
	l.fill.mu.Lock()
	defer l.fill.mu.Unlock()
	l.fill.looked, l.fill.crowded = time.Now(), true
	l.fill.tellLocked(log, l.Stream)
}

func (f *fill) tellLocked(log zerolog.Logger, stream string) {
	if now := time.Now(); f.told.IsZero() || now.Sub(f.told) > fillTold {
		f.told = now
		log.Warn().Str("stream", stream).
			Msg("no room for new failure records: replay or skip failed events, forget removed subscriptions, or enlarge the stream")
	}
}

package ledger

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/slowlock"
)

// New failure records may fill nine tenths of the bucket. The rest is reserved for updates, leases and operators'
// decisions: without it, operators could not replay or skip events to free space.
const newRecordLimitTenths = 9

const (
	UsageCheckInterval  = 2 * time.Second // minimum time between checks, which run only before storing a new record
	fullWarningInterval = time.Minute     // minimum time between warnings that the bucket is full
)

// bucketUsage caches whether the bucket of failure records is too full for new records. All subscriptions of a mesh
// share it.
type bucketUsage struct {
	mu        slowlock.Mutex
	checkedAt time.Time
	full      bool
	warnedAt  time.Time
}

// HasRoom reports whether the bucket has room for a new record. If the check fails, the last result applies.
func (l *Ledger) HasRoom(ctx context.Context, log zerolog.Logger) bool {
	l.usage.mu.Lock()
	defer l.usage.mu.Unlock()
	if time.Since(l.usage.checkedAt) < UsageCheckInterval {
		return !l.usage.full
	}
	// Hold the lock during the request: with a stale result, a burst of failures could use up the reserve.
	checkCtx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	s, err := l.JS.Stream(checkCtx, l.Stream)
	cancel()
	l.usage.checkedAt = time.Now()
	if err != nil {
		return !l.usage.full
	}
	info := s.CachedInfo()
	maxBytes := info.Config.MaxBytes
	l.usage.full = maxBytes > 0 && info.State.Bytes > uint64(maxBytes)/10*newRecordLimitTenths
	if l.usage.full {
		l.usage.warnLocked(log, info.Config.Name)
	}
	return !l.usage.full
}

// MarkFull records that the server rejected a write for lack of space.
func (l *Ledger) MarkFull(log zerolog.Logger) {
	l.usage.mu.Lock()
	defer l.usage.mu.Unlock()
	l.usage.checkedAt = time.Now()
	l.usage.full = true
	l.usage.warnLocked(log, l.Stream)
}

func (f *bucketUsage) warnLocked(log zerolog.Logger, stream string) {
	if now := time.Now(); f.warnedAt.IsZero() || now.Sub(f.warnedAt) > fullWarningInterval {
		f.warnedAt = now
		log.Warn().Str("stream", stream).
			Msg("no room for new failure records: replay or skip failed events, forget removed subscriptions, or enlarge the stream")
	}
}

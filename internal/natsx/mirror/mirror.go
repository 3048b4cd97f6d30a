package mirror

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
)

// MaxAge is how long a copy counts as fresh after the stream's leader last confirmed it.
const MaxAge = 5 * time.Second

// Config holds the settings of a [Mirror].
type Config[T any] struct {
	// Lock is the owner's lock. It guards the mirror and its copies.
	Lock sync.Locker
	// New returns an empty copy.
	New func() *T
	// Count returns the number of messages that a copy stands for. If it is set, the mirror reloads when the stream's
	// count keeps differing, which is the only sign of a purge. The source must then be a whole stream.
	Count func(*T) int
	// Strict is for owners that act on the copy and must not use an outdated one. A reload empties Data at once, and
	// AsOf is zero from a reload or an error until the next call of Synced.
	Strict bool
}

// A Mirror holds the copy. Callers of all methods except [Mirror.Follow] must hold Config.Lock.
type Mirror[T any] struct {
	cfg     Config[T]
	data    *T
	loading *T // nil unless a reload is in progress
	asOf    streamread.Moment
}

// New returns a mirror that is empty and stale.
func New[T any](cfg Config[T]) *Mirror[T] { return &Mirror[T]{cfg: cfg, data: cfg.New()} }

// Data returns the copy that readers see.
func (m *Mirror[T]) Data() *T { return m.data }

// Target returns the copy to which messages are applied. It differs from Data during a reload.
func (m *Mirror[T]) Target() *T { return cmp.Or(m.loading, m.data) }

// Synced records that Target holds every message that was stored before at, and ends a reload.
func (m *Mirror[T]) Synced(at streamread.Moment) {
	m.data = m.Target()
	m.loading = nil
	m.asOf = at
}

// AsOf returns the moment of the last call of Synced, or zero before the first.
func (m *Mirror[T]) AsOf() streamread.Moment { return m.asOf }

// Stale reports whether AsOf is older than [MaxAge].
func (m *Mirror[T]) Stale() bool { return time.Since(m.asOf.At) > MaxAge }

// Follow passes the source's messages to f, and retries after errors. It returns when ctx ends or the connection is
// closed permanently. The result is [nats.ErrConnectionClosed] if the connection is closed by then, and nil otherwise.
//
// The functions of f run without the lock. f.OnMessage applies a message to Target, and f.OnCaughtUp calls Synced. The
// mirror sets f.OnBegin and f.ExpectedCount itself, and f.PollInterval defaults to a fifth of [MaxAge].
func (m *Mirror[T]) Follow(ctx context.Context, source streamread.Source, f streamread.Follower) error {
	nc := source.JS.Conn()
	ctx, stop := natsconn.UntilClosed(ctx, nc)
	defer stop()
	source.Follow(ctx, m.follower(f))
	if nc.IsClosed() {
		return nats.ErrConnectionClosed
	}
	return nil
}

// follower adds the mirror's callbacks to the owner's.
func (m *Mirror[T]) follower(f streamread.Follower) streamread.Follower {
	f.PollInterval = cmp.Or(f.PollInterval, MaxAge/5)
	f.OnBegin = m.beginReload
	if m.cfg.Count != nil {
		f.ExpectedCount = m.count
	}
	if report := f.OnError; m.cfg.Strict {
		f.OnError = func(err error) {
			m.invalidate()
			if report != nil {
				report(err)
			}
		}
	}
	return f
}

func (m *Mirror[T]) beginReload() {
	m.cfg.Lock.Lock()
	defer m.cfg.Lock.Unlock()
	if m.cfg.Strict {
		m.data = m.cfg.New()
		m.asOf = streamread.Moment{}
	} else {
		m.loading = m.cfg.New()
	}
}

func (m *Mirror[T]) invalidate() {
	m.cfg.Lock.Lock()
	defer m.cfg.Lock.Unlock()
	m.asOf = streamread.Moment{}
}

func (m *Mirror[T]) count() int {
	m.cfg.Lock.Lock()
	defer m.cfg.Lock.Unlock()
	return m.cfg.Count(m.data)
}

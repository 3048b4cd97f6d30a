package recall

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
)

const (
	pollInterval     = time.Second
	openPollInterval = 100 * time.Millisecond // while a call is open
	// requestTimeout is short, because a stream or durable without a leader does not answer.
	requestTimeout = time.Second
	// maxSweeps bounds the calls of a process that nak a wide range at once. They share its connection with all events.
	maxSweeps = 4
)

// A Board shows the members of one process the calls of their subscriptions.
type Board struct {
	bus      *bus.Bus
	registry *registry.Registry
	needed   chan struct{} // closed when the first member needs the board
	need     func()
	sweeps   chan struct{} // holds a token for each call that naks a wide range

	mu      sync.Mutex
	members map[string]*Member // by subscription

	listing  slowlock.Mutex // guards the copy of the roster
	listed   []roster.Process
	listedAt time.Time
}

// NewBoard makes a board. It starts nothing.
func NewBoard(b *bus.Bus, reg *registry.Registry) *Board {
	needed := make(chan struct{})
	return &Board{
		bus: b, registry: reg, needed: needed, need: sync.OnceFunc(func() { close(needed) }),
		sweeps: make(chan struct{}, maxSweeps), members: map[string]*Member{},
	}
}

// Watch looks for calls until ctx ends, with one read a second for all subscriptions. It reads nothing unless an
// subscription has a replicated durable. It polls, because a watcher's consumer may die with the same server.
func (b *Board) Watch(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-b.needed:
	}
	var from, reconnects uint64
	for retry.Sleep(ctx, b.interval()) == nil {
		if n := b.bus.Conn.Stats().Reconnects; n != reconnects { // the bucket may have been recreated
			from = 0
			reconnects = n
		}
		for {
			msg, err := b.next(ctx, from+1)
			if errors.Is(err, jetstream.ErrStreamNotFound) {
				from = 0
			}
			if msg == nil {
				break
			}
			from = msg.Sequence
			b.show(msg)
		}
	}
}

func (b *Board) interval() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range b.members {
		if m.withheld.Load() != nil {
			return openPollInterval
		}
	}
	return pollInterval
}

// next returns the first call that was written at or after a sequence of the bucket's stream, or nil.
func (b *Board) next(ctx context.Context, from uint64) (msg *jetstream.RawStreamMsg, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	bucket := b.registry.Checkpoints
	err = bucket.Use(ctx, func(s jetstream.Stream) (err error) {
		msg, err = streamread.First(ctx, s, bucket.Subject(floors.Recall.Key("*")), from)
		return err
	})
	return msg, err
}

func (b *Board) show(msg *jetstream.RawStreamMsg) {
	b.mu.Lock()
	m := b.members[strings.TrimPrefix(b.registry.Checkpoints.Key(msg.Subject), floors.Recall.Key(""))]
	b.mu.Unlock()
	if c := (call{revision: msg.Sequence}); m != nil && json.Unmarshal(msg.Data, &c) == nil {
		m.see(c)
	}
}

func (b *Board) add(m *Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.members[m.Subscription] = m
	b.need()
}

func (b *Board) remove(m *Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.members[m.Subscription] == m {
		delete(b.members, m.Subscription)
	}
}

// processes lists the processes that run a subscription. All members share a listing that began after since.
func (b *Board) processes(ctx context.Context, subscription string, since time.Time) (list []roster.Process, err error) {
	b.listing.Lock()
	defer b.listing.Unlock()
	if began := time.Now(); b.listedAt.Before(since) {
		all, err := b.registry.Processes(ctx)
		if err != nil {
			return nil, err
		}
		b.listed = all
		b.listedAt = began
	}
	for _, p := range b.listed {
		if p.Subscription(subscription) != nil {
			list = append(list, p)
		}
	}
	return list, nil
}

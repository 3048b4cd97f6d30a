package hookqueue

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

// An eventCopy is a queue's copy of an event, as read from the stream's leader.
type eventCopy struct {
	msg        *jetstream.RawStreamMsg
	event      mesh.Event
	malformed  error
	unrecorded bool // a lookup found no failure record for the event
	readAt     time.Time
	reconnects uint64 // the connection's reconnect count when the copy was read
}

// readFirst reads a queue's first message at or after sequence from. It returns nil if the leader has none.
func (r *Runner) readFirst(ctx context.Context, name string, from uint64) (*eventCopy, error) {
	c := &eventCopy{readAt: time.Now(), reconnects: r.m.Conn().Stats().Reconnects}
	err := r.stream.Use(ctx, func(s jetstream.Stream) (err error) {
		c.msg, err = s.GetMsg(ctx, from, jetstream.WithGetMsgSubject(r.store.names.QueueSubject(name)))
		if large, ok := errors.AsType[*natsconn.TooLargeError](err); ok {
			c.msg = large.Head
			err = nil
			c.msg.Header = registry.StandIn(c.msg)
		}
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return nil
		}
		return err
	})
	if c.msg == nil {
		return nil, err
	}
	c.event, c.malformed = mesh.ParseMessage(c.msg.Header, c.msg.Data)
	return c, nil
}

// prefetch is like readFirst, and also checks for a failure record. It ignores errors: the delivery repeats any read
// that failed here.
func (r *Runner) prefetch(ctx context.Context, name string, from uint64, records *recordProbe) *eventCopy {
	if r.prefetchRequests.Acquire(ctx, 1) != nil {
		return nil
	}
	defer r.prefetchRequests.Release(1)
	c, _ := r.readFirst(ctx, name, from)
	if c == nil || c.malformed != nil {
		return c
	}
	lacks := func(eventID string) bool {
		_, revision, _, err := engine.Of(r.m).Ledger.Get(ctx, name+"."+eventID)
		return err == nil && revision == 0
	}
	c.unrecorded = records.findsNone(func() bool { return lacks("*") }) || lacks(c.event.ID)
	return c
}

// A recordProbe asks whether a queue has any failure record. Most have none, so one request answers for many events.
type recordProbe struct {
	mu      slowlock.Mutex
	askedAt time.Time
	none    bool
}

// probeRest is how long a queue with failure records is not probed again.
const probeRest = 10 * time.Second

// findsNone reports whether the queue had no record at some time after the call began. Concurrent calls share a request.
func (p *recordProbe) findsNone(ask func() bool) bool {
	called := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.askedAt.After(called) && (p.none || time.Since(p.askedAt) > probeRest) {
		p.askedAt = time.Now()
		p.none = ask()
	}
	return p.none
}

var errLeaderBehind = errors.New("the leader of the stream does not show the message yet")

// readFirstConfirmed is like readFirst, for a caller that knows that the stream has reached sequence known. It returns
// nil only if the leader has reached that sequence too, because a replica can announce a message before the leader
// serves it.
func (r *Runner) readFirstConfirmed(ctx context.Context, name string, from, known uint64) (*eventCopy, error) {
	if c, err := r.readFirst(ctx, name, from); c != nil || err != nil {
		return c, err
	}
	if err := r.checkLeader(ctx, known); err != nil {
		return nil, err
	}
	return r.readFirst(ctx, name, from)
}

// checkLeader returns errLeaderBehind unless the leader has reached seq. All workers share the leader's response for
// one second.
func (r *Runner) checkLeader(ctx context.Context, seq uint64) error {
	select {
	case r.leader.lock <- struct{}{}:
		defer func() { <-r.leader.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if r.leader.lastSeq < seq || time.Since(r.leader.askedAt) > time.Second {
		s, err := r.store.js.Stream(ctx, r.store.names.Queues())
		if err != nil {
			return err
		}
		r.leader.lastSeq = s.CachedInfo().State.LastSeq
		r.leader.askedAt = time.Now()
	}
	if r.leader.lastSeq < seq {
		return errLeaderBehind
	}
	return nil
}

// A leaderState caches the last sequence that the stream's leader reported. lock is a mutex that a context can
// interrupt.
type leaderState struct {
	lock    chan struct{}
	lastSeq uint64
	askedAt time.Time
}

// isFresh reports whether a copy was read so recently that it can be deleted without rereading it.
func (r *Runner) isFresh(c *eventCopy) bool {
	return time.Since(c.readAt) < maxCopyAge && c.reconnects == r.m.Conn().Stats().Reconnects
}

// remove deletes a copy from the stream. Unless the copy is fresh, it is reread first: if the stream was lost and
// recreated, its sequence belongs to another event. Rereading also shows whether a deletion that timed out took effect.
func (r *Runner) remove(ctx context.Context, name string, c *eventCopy) {
	sure := r.isFresh(c)
	r.persist(ctx, func() error {
		if !sure {
			now, err := r.readFirst(ctx, name, c.msg.Sequence)
			if now == nil || now.msg.Sequence != c.msg.Sequence || !now.msg.Time.Equal(c.msg.Time) {
				return err
			}
		}
		sure = false
		return r.stream.Use(ctx, func(s jetstream.Stream) error { return s.DeleteMsg(ctx, c.msg.Sequence) })
	})
}

package hookqueue

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/streamread"
	"jetmesh/mesh"
)

// An eventCopy is a message of a queue, as the stream's leader showed it.
type eventCopy struct {
	msg        *jetstream.RawStreamMsg
	event      mesh.Event
	malformed  error
	unrecorded bool // the event was found to have no failure record
	readAt     time.Time
	reconnects uint64 // of the connection, at readAt
}

// first asks the leader for a queue's first message from a sequence on; nil if it shows none.
func (r *Runner) first(ctx context.Context, name string, from uint64) (*eventCopy, error) {
	c := &eventCopy{readAt: time.Now(), reconnects: r.m.Conn().Stats().Reconnects}
	err := r.stream.Use(ctx, func(s jetstream.Stream) (err error) {
		c.msg, err = streamread.First(ctx, s, r.store.names.QueueSubject(name), from)
		return err
	})
	if c.msg == nil {
		return nil, err
	}
	c.event, c.malformed = mesh.ParseMessage(c.msg.Header, c.msg.Data)
	return c, nil
}

// readEarly is first with a look at the failure record. It ignores faults, which the delivery meets again.
func (r *Runner) readEarly(ctx context.Context, name string, from uint64) *eventCopy {
	if r.aheadRequests.Acquire(ctx, 1) != nil {
		return nil
	}
	defer r.aheadRequests.Release(1)
	c, _ := r.first(ctx, name, from)
	if c != nil && c.malformed == nil {
		rec, revision, err := r.m.Record(ctx, name, c.event.ID)
		c.unrecorded = err == nil && rec == nil && revision == 0
	}
	return c
}

var errLeaderBehind = errors.New("the leader of the stream does not show the message yet")

// firstUpTo is first for a caller that knows of a sequence in the stream. It returns nil only if the leader has come that far:
// a replica can announce a message before the leader shows it.
func (r *Runner) firstUpTo(ctx context.Context, name string, from, known uint64) (*eventCopy, error) {
	if c, err := r.first(ctx, name, from); c != nil || err != nil {
		return c, err
	}
	if err := r.checkLeader(ctx, known); err != nil {
		return nil, err
	}
	return r.first(ctx, name, from)
}

// checkLeader returns errLeaderBehind unless the leader has reached a sequence. One answer serves all workers for a second.
func (r *Runner) checkLeader(ctx context.Context, seq uint64) error {
	select {
	case r.leader.turn <- struct{}{}:
		defer func() { <-r.leader.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if r.leader.last < seq || time.Since(r.leader.askedAt) > time.Second {
		s, err := r.store.js.Stream(ctx, r.store.names.Queues())
		if err != nil {
			return err
		}
		r.leader.last, r.leader.askedAt = s.CachedInfo().State.LastSeq, time.Now()
	}
	if r.leader.last < seq {
		return errLeaderBehind
	}
	return nil
}

// A leaderState is what the stream's leader said last. Whoever has the turn may use it.
type leaderState struct {
	turn    chan struct{}
	last    uint64
	askedAt time.Time
}

// justRead reports whether a copy can be deleted without another look at it.
func (r *Runner) justRead(c *eventCopy) bool {
	return time.Since(c.readAt) < freshFor && c.reconnects == r.m.Conn().Stats().Reconnects
}

// remove deletes a copy. Unless it was read a moment ago, it is read again first: in a stream that was lost and recreated, the
// sequence belongs to another event. That read also shows whether a request that timed out took effect.
func (r *Runner) remove(ctx context.Context, name string, c *eventCopy) {
	sure := r.justRead(c)
	r.persist(ctx, func() error {
		if !sure {
			now, err := r.first(ctx, name, c.msg.Sequence)
			if now == nil || now.msg.Sequence != c.msg.Sequence || !now.msg.Time.Equal(c.msg.Time) {
				return err
			}
		}
		sure = false
		return r.stream.Use(ctx, func(s jetstream.Stream) error { return s.DeleteMsg(ctx, c.msg.Sequence) })
	})
}

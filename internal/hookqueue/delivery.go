package hookqueue

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
	"jetmesh/internal/sibling"
	"jetmesh/mesh"
)

// faultDelay is the longest pause after a fault of NATS.
const faultDelay = 5 * time.Second

// A Handler says how the events of one queue are handled.
type Handler struct {
	// Handle must return when its context ends. [mesh.Postpone] holds back the whole queue, not just the event.
	Handle      mesh.Handler
	MaxRetries  int
	Backoff     mesh.Backoff
	Concurrency int  // requests at once; at least 1
	Batch       int  // calls of Handle that share one request; at least 1
	Ordered     bool // the events of an aggregate run one at a time, and a failed one blocks its followers
}

// A delivery is one look at one event of a queue.
type delivery struct {
	sibling.Queued
	Event      mesh.Event
	handler    *Handler
	r          *Runner
	msg        *jetstream.RawStreamMsg
	readAt     time.Time
	reconnects uint64 // of the connection, at readAt
}

// run deletes the copy after its record and dead letter are stored: a crash in between repeats a step and loses nothing.
func (d *delivery) run(taking, ctx context.Context) sibling.QueueResult {
	d.Seq, d.Stopping, d.Persist, d.Log = d.msg.Sequence, taking.Done(), d.r.persist, d.r.log
	d.MayStart = func() bool {
		_, wait := d.r.standing(d.Queue)
		return wait <= 0 && taking.Err() == nil
	}
	ctx = sibling.WithPaused(ctx, func(context.Context) bool { return d.r.isPaused(d.Queue) })
	result, err := d.r.m.Engine(sibling.Only).HandleQueued(ctx, &d.Queued, d.Event, d.handler.Handle, d.handler.Backoff)
	if err != nil {
		d.r.failed(err)
		result.Delay = max(result.Delay, faultDelay)
	}
	result.Done = result.Done && d.remove(ctx)
	return result
}

// remove deletes the copy. Unless it was read a moment ago, it is read again first: in a
// stream that was lost and recreated, the sequence belongs to another event.
func (d *delivery) remove(ctx context.Context) bool {
	sure := time.Since(d.readAt) < time.Second && d.reconnects == d.r.m.Conn().Stats().Reconnects
	return d.r.persist(ctx, func() error {
		if !sure {
			msg, err := d.r.first(ctx, d.Queue, d.msg.Sequence)
			if msg == nil || msg.Sequence != d.msg.Sequence || !msg.Time.Equal(d.msg.Time) {
				return err
			}
		}
		sure = false
		return d.r.stream.Use(ctx, func(s jetstream.Stream) error { return s.DeleteMsg(ctx, d.msg.Sequence) })
	})
}

// persist repeats a step that follows a request, since giving up would repeat the request.
func (r *Runner) persist(ctx context.Context, step func() error) bool {
	for b := retry.Start(50*time.Millisecond, faultDelay); ctx.Err() == nil && !r.m.Conn().IsClosed(); b.Wait(ctx) {
		err := step()
		if err == nil {
			return true
		}
		if b.Pause > time.Second {
			r.failed(err)
		}
	}
	return false
}

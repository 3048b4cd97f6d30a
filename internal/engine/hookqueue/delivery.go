package hookqueue

import (
	"context"
	"time"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/retry"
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

// deliver takes one look at an event. Its record and dead letter are stored before the copy is removed: a crash in between
// repeats a step and loses nothing.
func (r *Runner) deliver(taking, ctx context.Context, queue string, h *Handler, c *eventCopy) sibling.QueueResult {
	q := &sibling.Queued{
		Queue: queue, MaxRetries: h.MaxRetries, Malformed: c.malformed, Seq: c.msg.Sequence, Unrecorded: c.unrecorded,
		Stopping: taking.Done(), Persist: r.persist, Log: r.log,
		MayStart: func() bool {
			_, wait := r.standing(queue)
			return wait <= 0 && taking.Err() == nil
		},
	}
	ctx = sibling.WithPaused(ctx, func(context.Context) bool { return r.isPaused(queue) })
	result, err := r.m.Engine(sibling.Only).HandleQueued(ctx, q, c.event, h.Handle, h.Backoff)
	if err != nil {
		r.failed(err)
		result.Delay = max(result.Delay, faultDelay)
	}
	return result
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

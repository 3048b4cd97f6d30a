package hookqueue

import (
	"context"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// maxErrorBackoff is the longest pause after a NATS error.
const maxErrorBackoff = 5 * time.Second

// A Handler configures the delivery of one queue's events.
type Handler struct {
	// Handle must return when its context ends. [mesh.Postpone] holds back the whole queue, not just the event.
	Handle      mesh.Handler
	MaxRetries  int
	Backoff     mesh.Backoff
	Concurrency int  // maximum concurrent requests; at least 1
	Batch       int  // calls of Handle that share one request; at least 1
	Ordered     bool // deliver an aggregate's events one at a time; a failed event blocks later ones
}

// deliver processes one event once. The event's failure record and dead letter are stored before its copy is removed,
// so a crash in between repeats a step and loses nothing.
func (r *Runner) deliver(accepting, ctx context.Context, queue string, h *Handler, c *eventCopy) consume.QueueResult {
	held := &heldCopy{r, queue, h, c, accepting.Done()}
	q := &consume.Queued{
		Queue: queue, MaxRetries: h.MaxRetries, Malformed: c.malformed, Seq: c.msg.Sequence, Unrecorded: c.unrecorded, Ordered: h.Ordered,
		Stopping: accepting.Done(), Persist: r.persist, Log: r.log, MayStart: held.mayStart, Held: held,
	}
	result, err := engine.Of(r.m).Pool.HandleQueued(ctx, q, c.event, h.Handle, h.Backoff)
	if err != nil {
		r.logError(err)
		result.Delay = max(result.Delay, maxErrorBackoff)
	}
	return result
}

// A heldCopy is a copy whose delivery has begun.
type heldCopy struct {
	r        *Runner
	queue    string
	handler  *Handler
	event    *eventCopy
	stopping <-chan struct{}
}

func (c *heldCopy) mayStart() bool {
	select {
	case <-c.stopping:
		return false
	default:
		_, wait := c.r.queueState(c.queue)
		return wait <= 0
	}
}

// MaySend implements [consume.HeldEvent].
func (c *heldCopy) MaySend(ctx context.Context) bool {
	if seq := c.event.msg.Sequence; !c.r.isFresh(c.event) {
		now, _ := c.r.readFirst(ctx, c.queue, seq) // the worker reads it again, and reports the error
		if now == nil || now.msg.Sequence != seq {
			return false
		}
	}
	return c.r.handler(c.queue) == c.handler && c.mayStart()
}

// SetWaiting implements [consume.HeldEvent]. The runs of queues are not reported.
func (*heldCopy) SetWaiting(bool) {}

// persist retries step until it succeeds, ctx ends or the connection closes, and reports success. It is for the steps
// after a webhook request, where giving up would repeat the request.
func (r *Runner) persist(ctx context.Context, step func() error) bool {
	for b := retry.Start(50*time.Millisecond, maxErrorBackoff); ctx.Err() == nil && !r.m.Conn().IsClosed(); b.Wait(ctx) {
		err := step()
		if err == nil {
			return true
		}
		if b.Pause > time.Second {
			r.logError(err)
		}
	}
	return false
}

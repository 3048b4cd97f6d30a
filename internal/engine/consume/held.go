package consume

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
)

// maxContentAge is how long a message in memory is trusted not to have been erased.
const maxContentAge = 2 * time.Second

// MaySend implements [sibling.HeldEvent].
func (d *delivery) MaySend(ctx context.Context) bool {
	if d.mayBeErased(ctx) || d.mayBeSuperseded(ctx) || d.r.gate.closed(ctx) {
		return false
	}
	select {
	case <-d.r.stopping:
		return false
	default:
		return true
	}
}

// mayBeErased reports whether the stream has deleted the message, or does not answer. A message that was lost with its
// stream is not erased, and this process may hold its last copy.
func (d *delivery) mayBeErased(ctx context.Context) bool {
	if time.Since(d.readAt) < maxContentAge {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	err := d.r.events.Use(ctx, func(s jetstream.Stream) error {
		_, err := streamread.Head(ctx, s, d.meta.Sequence.Stream)
		return err
	})
	if err == nil {
		return false
	}
	stream, err := d.r.bus.Events(ctx)
	if err != nil {
		return !errors.Is(err, jetstream.ErrStreamNotFound)
	}
	return stream.CachedInfo().Created.Equal(d.streamCreated)
}

// mayBeSuperseded reports whether an operator has replayed, skipped or marked the event since its message was sent.
func (d *delivery) mayBeSuperseded(ctx context.Context) bool {
	if !d.r.pool.decided.MayHave(d.r.sub.Name, d.event.ID) {
		return false
	}
	rec, _, err := d.r.ledger.Record(ctx, d.r.sub.Name, d.event.ID)
	return err != nil || rec != nil && rec.Generation > d.event.Generation
}

package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/streamread"
)

// Outstanding returns the publish time of the oldest message of a consumer and type that the subscription may not have
// acked, or zero if there is none. The result may be too early, but never too late.
func (reg *Registry) Outstanding(ctx context.Context, subscription, consumer, eventType string) (oldest time.Time, err error) {
	stream, err := reg.bus.JS.Stream(ctx, reg.bus.Names.EventsStream())
	if err != nil {
		return oldest, fmt.Errorf("mesh: open stream %s: %w", reg.bus.Names.EventsStream(), err)
	}
	floor := uint64(0) // without a durable, a new one might receive every message
	switch info, err := reg.DurableInfo(ctx, reg.bus.Names.OwnerDurable(subscription)); {
	case errors.Is(err, jetstream.ErrConsumerNotFound):
	case err != nil:
		return oldest, err
	case info.NumPending == 0 && info.NumAckPending == 0:
		return oldest, nil
	default:
		floor = info.AckFloor.Stream
	}
	for _, subject := range []string{reg.bus.Names.EventSubject(consumer, eventType), reg.bus.Names.ReplaySubject(subscription, consumer, eventType)} {
		msg, err := streamread.First(ctx, stream, subject, floor+1)
		if err != nil {
			return oldest, err
		}
		if msg != nil && (oldest.IsZero() || msg.Time.Before(oldest)) {
			oldest = msg.Time
		}
	}
	return oldest, nil
}

package hookqueue

import (
	"context"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// Drained reports whether a tap has acked all of its replays and all events published before until. It returns false
// while until is in the future.
func (s Store) Drained(ctx context.Context, tap *mesh.Durable, until time.Time) (bool, error) {
	stream, err := s.m.Events(ctx)
	if err != nil || s.m.Now().Before(until) {
		return false, err
	}
	for _, filter := range tap.Filters {
		msg, err := streamread.First(ctx, stream, filter, tap.AckFloor+1)
		if err != nil {
			return false, err
		}
		if msg != nil && (msg.Time.Before(until) || filter == s.m.Names.ReplayFilter(tap.Subscription)) {
			now, found, err := s.m.Durable(ctx, tap.Name) // the ack floor of a tap that never got a message may lie before its start
			return found && now.Lag() == 0, err
		}
	}
	return true, nil
}

// RetireTap deletes the durable and the checkpoint of a tap that has become a queue. Failure records and dead letters
// are kept.
func (s Store) RetireTap(ctx context.Context, name string) error {
	if err := s.m.RemoveSubscription(ctx, name, mesh.RemoveOptions{}); err != nil {
		return err
	}
	return s.floors.Delete(ctx, floors.Retries.Key(name), s.m.Names.TapDurable(name))
}

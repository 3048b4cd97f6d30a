package consume

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/taps"
)

// declareTaps asks the relays for copies of the events that the subscription taps.
func (r *runner) declareTaps(ctx context.Context) error {
	s := r.sub
	if len(s.Sources) == 0 {
		return nil
	}
	now := r.bus.Now()
	start := s.Start.Since
	switch {
	case s.Start.New:
		start = now
	case start.IsZero():
		start = now.Add(-taps.Lookback)
	}
	var orderedAt time.Time
	if s.Ordered { // an added type's past would come after newer events
		orderedAt = now
	}
	declared := map[string]taps.Declaration{}
	for route := range s.Routes {
		if slices.Contains(s.Consumers(), route.Consumer) {
			types := append(declared[route.Consumer].Types, route.EventType)
			declared[route.Consumer] = taps.Declaration{Source: s.Sources[route.Consumer], Types: types, Start: start, OrderedAt: orderedAt}
		}
	}
	_, err := taps.Change(ctx, r.registry.Checkpoints.Bucket, func(all taps.All) (changed bool) {
		for consumer, d := range declared {
			changed = all.Declare(consumer, d) || changed
		}
		return changed
	})
	if err != nil {
		return fmt.Errorf("mesh: declare tap %s: %w", s.Name, err)
	}
	return nil
}

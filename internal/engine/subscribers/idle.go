package subscribers

import (
	"context"
	"maps"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/mesh/meshtype"
)

// WebhookConsumer subscribes to the published types that webhook endpoints take. It has taps and no owner.
const WebhookConsumer = "webhook-topics"

// Idle says since when no process has run a subscriber. It is stored; keep its JSON.
type Idle struct {
	Since      time.Time `json:"since"`
	Deliveries uint64    `json:"deliveries,omitempty"` // the owner's delivery count; a change shows that a process ran
}

// Idle returns the subscribers that no process runs, by consumer.
func (s Store) Idle(ctx context.Context) (idle map[string]Idle, err error) {
	_, err = loadDocument(ctx, s, floors.IdleSubscribers, &idle)
	return idle, err
}

// SampleIdle updates the idle subscribers from a listing of all durables. Durables show the processes of every release
// and webhook owners alike. It writes only if something has changed.
func (s Store) SampleIdle(ctx context.Context, durables []meshtype.Durable, now time.Time) error {
	index, _, err := s.Index(ctx)
	if err != nil || len(index.Consumers) == 0 {
		return err
	}
	owners := map[string]meshtype.Durable{}
	for _, d := range durables {
		for _, consumer := range d.Consumers {
			if d.Kind == meshtype.KindOwner {
				owners[consumer] = d
			}
		}
	}
	_, err = changeDocument(ctx, s, floors.IdleSubscribers, func(stored *map[string]Idle) bool {
		next := map[string]Idle{}
		for consumer := range index.Consumers {
			owner := owners[consumer]
			if owner.Waiting > 0 || consumer == WebhookConsumer {
				continue
			}
			idle, known := (*stored)[consumer]
			if !known || owner.Name != "" && owner.Deliveries != idle.Deliveries {
				idle = Idle{Since: now.UTC(), Deliveries: owner.Deliveries}
			}
			next[consumer] = idle
		}
		changed := !maps.Equal(*stored, next)
		*stored = next
		return changed
	})
	return err
}

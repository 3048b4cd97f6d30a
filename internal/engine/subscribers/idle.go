package subscribers

import (
	"context"
	"maps"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/floors"
)

// WebhookConsumer is the consumer that subscribes to published event types on behalf of webhook endpoints. Their router
// owns it.
const WebhookConsumer = "webhook-topics"

// Idle records since when a subscriber has had no running process. It is stored in NATS, so its JSON must stay
// compatible.
type Idle struct {
	Since      time.Time `json:"since"`
	Deliveries uint64    `json:"deliveries,omitempty"` // the owner's delivery count; a change shows that a process ran
}

// Idle returns the subscribers that no process runs, by consumer.
func (s Store) Idle(ctx context.Context) (idle map[string]Idle, err error) {
	_, err = loadDocument(ctx, s, floors.IdleSubscribers, &idle)
	return idle, err
}

// SampleIdle updates the list of idle subscribers from a listing of all durables. It relies on durables because they
// show the activity of unlisted processes and of webhook owners too. It writes only if the list has changed.
func (s Store) SampleIdle(ctx context.Context, durables []meshtype.Durable, now time.Time) error {
	index, _, err := s.Index(ctx)
	if err != nil || len(index.Consumers) == 0 {
		return err
	}
	owners := map[string]meshtype.Durable{}
	for _, d := range durables {
		for _, consumer := range d.Consumers {
			owners[consumer] = d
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

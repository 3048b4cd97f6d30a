package mesh

import (
	"context"
	"time"

	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/retry"
)

// warnOfMisspeltTopics warns once of each of the consumers' types that has had no event, and resembles one that has. The
// first event may come long after the start, so it looks again while a type is in doubt.
func (m *Mesh) warnOfMisspeltTopics(ctx context.Context, subs []*consume.Subscription) {
	types := map[string][]string{}
	for _, s := range subs {
		for r := range s.Topics {
			types[r.Consumer] = append(types[r.Consumer], r.EventType)
		}
	}
	if len(types) == 0 || m.WaitStarted(ctx) != nil {
		return
	}
	store := subscribers.Open(m.bus.JS, m.Names)
	warned := map[consume.Route]bool{}
	for pause := time.Second; ; pause = min(2*pause, time.Minute) {
		reports, err := store.Reports(ctx)
		inDoubt := err != nil
		if err == nil {
			inDoubt = m.logMisspelt(types, subscribers.Published(reports), warned)
		}
		if !inDoubt || retry.Sleep(ctx, pause) != nil {
			return
		}
	}
}

func (m *Mesh) logMisspelt(types map[string][]string, published map[string]bool, warned map[consume.Route]bool) (inDoubt bool) {
	for consumer := range types {
		for _, u := range subscribers.FindUnpublished(consumer, types[consumer], published) {
			route := consume.Route{Consumer: consumer, EventType: u.Type}
			if u.Meant != "" && !warned[route] {
				warned[route] = true
				m.Logger().Warn().Str("consumer", consumer).Str("type", u.Type).Str("resembles", u.Meant).
					Msg("no outbox has published the subscriber's type, but a similar one: check its spelling")
			}
			inDoubt = inDoubt || !warned[route]
		}
	}
	return inDoubt
}

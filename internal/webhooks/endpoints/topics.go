package endpoints

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/mesh"
)

// TopicsConsumer is the consumer through which endpoints take published events. List it in [Endpoint].Consumers, and
// name each published type in Types. All endpoints share it, so an event is copied once for any number of them.
const TopicsConsumer = subscribers.WebhookConsumer

// TakesTopics reports whether the endpoint gets published events of its types.
func (e *Endpoint) TakesTopics() bool { return slices.Contains(e.Consumers, TopicsConsumer) }

// checkTopics returns an error unless an endpoint that takes published events names exact types. With a prefix, it
// would get whatever other endpoints happen to take.
func (e *Endpoint) checkTopics() error {
	switch {
	case !e.TakesTopics():
		return nil
	case e.Owner:
		return &mesh.FieldError{Field: "owner", Reason: "cannot be " + TopicsConsumer + ", which all endpoints share: " +
			"own a consumer of yours, and subscribe it with `jetmesh topics subscribe`"}
	case len(e.Types) == 0 || slices.ContainsFunc(e.Types, func(t string) bool { return strings.HasSuffix(t, "*") }):
		return &mesh.FieldError{Field: "types", Reason: "must name each published type that the endpoint takes, without *"}
	}
	return nil
}

// SyncTopics subscribes [TopicsConsumer] to the types that endpoints take, and unsubscribes it from all others. Create,
// Update and Remove call it, and the admin server repeats it in case they failed to.
// The types of the lost endpoints, which NATS lacks for now, count too.
func (r Registry) SyncTopics(ctx context.Context, lost ...*Endpoint) error {
	m := r.documents.Mesh
	store := subscribers.Open(m.JetStream(), m.Names)
	for { // check again after a write: an endpoint that was created meanwhile may have relied on the earlier state
		if err := r.directory.sync(ctx); err != nil {
			return err
		}
		list, broken := r.directory.all()
		wanted, changed := wantedTopics(slices.Concat(list, lost)), false
		if len(wanted) == 0 {
			if stored, err := store.Get(ctx, TopicsConsumer); err != nil || len(stored[0].Topics) == 0 {
				return err
			}
		}
		_, err := store.Update(ctx, []string{TopicsConsumer}, func(s *subscribers.Subscriber) bool {
			changed = subscribe(s, wanted, m.Now())
			for _, eventType := range s.Active() {
				if _, keep := wanted[eventType]; !keep && broken == nil { // an unreadable endpoint may take any type
					s.Change(eventType, subscribers.Topic{Removed: true}, m.Now())
					changed = true
				}
			}
			return changed
		})
		if err != nil {
			return fmt.Errorf("webhook: subscribe to the topics of endpoints: %w", err)
		}
		if !changed {
			return nil
		}
	}
}

// wantedTopics returns the published types that endpoints take, each with the earliest change of such an endpoint.
func wantedTopics(list []*Endpoint) map[string]time.Time {
	wanted := map[string]time.Time{}
	for _, e := range list {
		if !e.TakesTopics() || e.checkTopics() != nil { // a stored endpoint may fail this check
			continue
		}
		for _, eventType := range e.Types {
			if since, known := wanted[eventType]; !known || e.UpdatedAt.Before(since) {
				wanted[eventType] = e.UpdatedAt
			}
		}
	}
	return wanted
}

// subscribe adds the wanted event types that the subscriber lacks.
func subscribe(s *subscribers.Subscriber, wanted map[string]time.Time, now time.Time) (changed bool) {
	for eventType, since := range wanted {
		switch t, known := s.Topics[eventType]; {
		case !known: // use Set, not Change, so that after NATS lost its store the relays' entry wins and keeps its position
			s.Set(eventType, subscribers.Topic{Start: since.Add(-clockskew.Topics)})
		case t.Removed:
			if t.ChangedAt.After(since) { // the events from before the unsubscription were sent already
				since = t.ChangedAt
			}
			s.Change(eventType, subscribers.Topic{Start: since.Add(-clockskew.Topics)}, now)
		default:
			continue
		}
		changed = true
	}
	return changed
}

// syncTopicsOf calls SyncTopics after a change of e. The change is stored, so a failure is left to the admin server.
func (r Registry) syncTopicsOf(ctx context.Context, e *Endpoint) {
	if !e.TakesTopics() {
		return
	}
	if err := r.SyncTopics(ctx); err != nil {
		r.documents.Mesh.Logger().Debug().Err(err).Str("endpoint", e.ID).Msg("cannot update the topics of webhook endpoints; retrying later")
	}
}

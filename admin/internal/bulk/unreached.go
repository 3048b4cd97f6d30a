package bulk

import (
	"context"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/eventstate"
	"jetmesh/outbox"
	"jetmesh/outbox/published"
)

// unreached describes the published events that a filter means, but that have no copy to act on. Only the relay may make
// copies, since their order and the subscriber's place in the log depend on that.
type unreached struct {
	events  int
	warning string
}

func (s *Handlers) findUnreached(ctx context.Context, f *client.EventFilter) (u unreached, err error) {
	if f == nil || !slices.Contains(f.State, eventstate.Waiting) && !slices.Contains(f.Status, outbox.StatusPending) {
		return u, nil
	}
	q, err := s.eventQuery(ctx, f)
	if err != nil {
		return u, err
	}
	registered, err := subscribers.Open(s.Mesh.JetStream(), s.Mesh.Names).All(ctx) // the snapshot may lack a new subscriber
	if _, err := subscribers.SplitUnreadable(err); err != nil {
		return u, err
	}
	uncopied, err := published.Log{DB: s.DB, Schema: s.Schema}.CountUncopied(ctx, q, snapshot.ActiveTopics(registered))
	for _, n := range uncopied.ByConsumer {
		u.events += n
	}
	switch {
	case len(uncopied.Capped) > 0 && u.events == 0:
		u.warning = "This may leave out published events"
	case len(uncopied.Capped) > 0:
		u.warning = "This leaves out at least " + render.Count(u.events, "published event")
	case u.events > 0:
		u.warning = "This leaves out " + render.Count(u.events, "published event")
	default:
		return u, err
	}
	u.warning += " that the relay has not copied for the subscriber yet. Keep the subscriber paused, let a relay run, and repeat this until none is left out."
	if !f.CreatedTo.IsZero() {
		u.warning += " Their copies will be written later than createdTo, so repeat it without that filter."
	}
	return u, err
}

// addTo returns a preview or a job with the count and the warning.
func (u unreached) addTo(body any) any {
	switch b := body.(type) {
	case client.BatchPreview:
		b.WithoutCopy, b.Warning = u.events, u.warning
		return b
	case client.Job:
		b.WithoutCopy, b.Warning = u.events, u.warning
		return b
	}
	return body
}

package webhooks

import (
	"context"
	"maps"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// admitEndpoint checks that the caller may save e. old is the zero Endpoint if e is new.
func (s *Handlers) admitEndpoint(ctx context.Context, e, old *endpoints.Endpoint) error {
	if e.Owner && slices.Contains(e.Consumers, command.BridgeConsumer) {
		return &mesh.FieldError{Field: "owner", Reason: "is jetmesh's own consumer for commands: name one of yours"}
	}
	t := access.TenantOf(ctx)
	if t != nil {
		if err := t.Restrict(e, old); err != nil {
			return err
		}
	}
	if s.Backup.LacksKey() {
		if err := secretsOf(*e).RefuseNew(secretsOf(*old), secretsOf(old.Shown())); err != nil {
			return err
		}
	}
	return endpoints.CheckReach(ctx, e, s.WebhookClient(), t != nil)
}

// secretsOf returns what [endpoints.Endpoint.Shown] masks.
func secretsOf(e endpoints.Endpoint) handler.Secrets {
	c := &e.Settings
	all := handler.Secrets{"url": {c.URL}, "headers": slices.Collect(maps.Values(c.Headers))}
	for _, s := range c.Secrets {
		all["secret"] = append(all["secret"], s.Value)
	}
	if c.TLS != nil {
		all["tls"] = []string{c.TLS.Key}
	}
	if c.OAuth != nil {
		all["oauth"] = []string{c.OAuth.TokenURL, c.OAuth.ClientSecret}
	}
	return all
}

// visibleEndpoints returns the endpoints that the caller may see, the oldest first. They must not be modified.
func (s *Handlers) visibleEndpoints(ctx context.Context) ([]*endpoints.Endpoint, error) {
	list, err := s.Endpoints.Current(ctx)
	t := access.TenantOf(ctx)
	return slices.DeleteFunc(list, func(e *endpoints.Endpoint) bool { return !t.CanSee(e) }), err
}

// countEndpoints sets each endpoint's Counts. It does nothing when the snapshot cache calls it, which lists endpoints
// without an actor.
func (s *Handlers) countEndpoints(ctx context.Context, list []client.WebhookEndpoint) {
	if len(list) == 0 || access.ActorOf(ctx).Name == "" {
		return
	}
	snap, known := s.Snapshots.Known(ctx)
	if !known {
		return
	}
	snap.Endpoints = list
	t, backlogs := snap.Tally(s.Failures), snap.Backlogs()
	for i := range list {
		b := backlogs[list[i].Subscription]
		list[i].Counts = new(t.Counts(list[i].Subscription, b.Undelivered, b.Unacked))
		list[i].Counts.Incomplete = list[i].Counts.Incomplete || list[i].WaitingUnknown
		if !list[i].Queued {
			list[i].Waiting = int(b.Undelivered) + int(b.Unacked)
			list[i].WaitingUnknown = !snap.IsCurrent(snapshot.NATSServer)
		}
	}
}

package handler

import (
	"context"

	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/internal/webhooks/hookkeeper"
)

// NewHookKeeper returns a keeper of the webhook endpoints.
func (d *Deps) NewHookKeeper(log zerolog.Logger) *hookkeeper.Keeper {
	return hookkeeper.New(hookkeeper.Deps{
		DB: d.DB, Schema: d.Schema, Mesh: d.Mesh, Operator: d.Operator, Failures: d.Failures, Backup: d.Backup,
		Endpoints: d.Endpoints, EndpointStates: d.EndpointStates, Bucket: d.Bucket.Documents, Outboxes: d,
	}, log)
}

// OtherSources implements [hookkeeper.Outboxes].
func (d *Deps) OtherSources(ctx context.Context) (sources []string, err error) {
	registered, err := d.Outboxes(ctx)
	var known []client.OutboxInfo
	if err == nil {
		known, err = d.Peers.List(ctx)
	}
	for _, o := range known {
		if !o.Own {
			sources = append(sources, o.Source)
		}
	}
	for _, o := range registered {
		sources = append(sources, o.Source)
	}
	return sources, err
}

// IsUnadopted implements [hookkeeper.Outboxes].
func (d *Deps) IsUnadopted(ctx context.Context) (bool, error) {
	id, err := d.Outbox.Read(ctx)
	return err == nil && id.Unadopted(), err
}

package guide

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func PublishFor(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, o Order) error {
	e := OrderPlaced.New(o.ID, o)
	e.Headers = map[string]string{"tenant": o.Customer}
	_, err := box.Publish(ctx, tx, e)
	return err
}

var TenantDefaults = mesh.Defaults{Tenant: "tenant"}

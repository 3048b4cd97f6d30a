package guide

import (
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

func PlaceOrderFor(ctx context.Context, box outbox.Client[pgx.Tx], tenant string, o Order) error {
	return PlaceOrder(mesh.WithHeader(ctx, "tenant", tenant), box, o)
}

func ReportErrors(ctx context.Context, d mesh.Delivery[[]byte], next func(context.Context) error) error {
	err := next(ctx)
	if err != nil && !errors.As(err, new(*mesh.PostponedError)) {
		slog.ErrorContext(ctx, "handler failed", "tenant", d.Headers["tenant"], "error", err)
	}
	return err
}

func RunWithMiddleware(ctx context.Context, subs []mesh.Subscription) error {
	return service.Run(ctx, service.Config{
		NATSURL:       os.Getenv("JETMESH_NATS_URL"),
		Subscriptions: subs,
		Middleware:    []mesh.Middleware{ReportErrors},
	})
}

func WithRowSecurity(box outbox.Client[pgx.Tx]) outbox.Client[pgx.Tx] {
	return box.WithBeforeHandler(func(ctx context.Context, tx pgx.Tx) error {
		tenant := mesh.Header(ctx, "tenant")
		if tenant == "" {
			return errors.New("the event has no tenant")
		}
		_, err := tx.Exec(ctx, `select set_config('app.tenant', $1, true)`, tenant)
		return err
	})
}

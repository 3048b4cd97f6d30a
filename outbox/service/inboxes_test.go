//go:build full

package service_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

func TestRunWithoutARelayStopsOnADatabaseThatCannotHandleEvents(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	cfg.RelayNATSURL = ""
	misspelt := pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) { c.Database = "misspelt" })
	for want, box := range map[string]outbox.Client[pgx.Tx]{"migrate up --schema other": outbox.New(env.Pool).WithSchema("other"), "database's name": outbox.New(misspelt)} {
		cfg.Subscriptions = []mesh.Subscription{outbox.Handle(box, mesh.RawRoute("orders", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil })}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := service.Run(ctx, cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Run returns %v, want %q", err, want)
		}
	}
}

//go:build full

package relay_test

import (
	"context"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/outbox/relay"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	relay.MigratedTemplate = migrated
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

func migrated(ctx context.Context, url string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return outbox.Migrate(ctx, conn)
}

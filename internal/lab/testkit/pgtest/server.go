package pgtest

import (
	"context"
	"os"
	"testing"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/testkit/tier"
	"jetmesh/internal/lab/testkit/tooltest"
)

// Server starts a server for this test alone, which the test may kill or restart. The server is stopped and removed
// when the test ends. durable sets [postgres.Config.Durable], which a test needs if commits must survive a kill.
func Server(tb testing.TB, durable bool) *postgres.Server {
	tb.Helper()
	return start(tb, func(ctx context.Context, dir string) (*postgres.Server, error) {
		if err := postgres.Prepare(ctx, dir); err != nil {
			return nil, err
		}
		return postgres.Start(ctx, postgres.Config{Dir: dir, Durable: durable})
	})
}

// Standby starts a standby of a server for this test alone, see [postgres.Server.Standby].
func Standby(tb testing.TB, of *postgres.Server) *postgres.Server {
	tb.Helper()
	return start(tb, func(ctx context.Context, dir string) (*postgres.Server, error) {
		return of.Standby(ctx, postgres.Config{Dir: dir, Durable: true})
	})
}

func start(tb testing.TB, server func(ctx context.Context, dir string) (*postgres.Server, error)) *postgres.Server {
	tb.Helper()
	tier.RequireFull(tb, "a Postgres server of its own")
	tooltest.NeedPostgres(tb, postgres.FindBinaries)
	dir, err := os.MkdirTemp("", "jetmesh-pgtest-")
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	tb.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			tb.Errorf("pgtest: %v", err)
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	s, err := server(ctx, dir)
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	tb.Cleanup(func() {
		if err := s.Stop(); err != nil {
			tb.Errorf("pgtest: %v", err)
		}
	})
	return s
}

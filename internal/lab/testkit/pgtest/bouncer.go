package pgtest

import (
	"context"
	"errors"
	"net/url"
	"os"
	"strings"
	"testing"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/testkit/tooltest"
)

// Bouncer puts a pgbouncer in transaction pooling mode in front of a database from [URL], and returns the database's
// URL through it. size is the number of server connections. pgbouncer stops when the test ends.
// Without pgbouncer, see [tooltest.Missing].
func Bouncer(tb testing.TB, database string, size int) string {
	tb.Helper()
	return BouncerInMode(tb, database, "transaction", size)
}

// BouncerInMode is [Bouncer] with another pool_mode, such as "session".
func BouncerInMode(tb testing.TB, database, mode string, size int) string {
	tb.Helper()
	tooltest.Install(tb, "pgbouncer.sh")
	u, err := url.Parse(database)
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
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
	b, err := postgres.StartBouncer(ctx, postgres.BouncerConfig{Dir: dir, Mode: mode, Server: database, PoolSize: size})
	if errors.Is(err, postgres.ErrNoBouncer) {
		tooltest.Missing(tb, "pgbouncer", err)
	}
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	tb.Cleanup(func() {
		if err := b.Stop(); err != nil {
			tb.Errorf("pgtest: %v", err)
		}
	})
	return b.URL(strings.TrimPrefix(u.Path, "/"))
}

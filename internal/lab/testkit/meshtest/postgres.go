package meshtest

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/lab/testkit/pgtest"
)

// Postgres is a private server with a migrated database, for tests that restart it.
type Postgres struct {
	*postgres.Server
	Pool *pgxpool.Pool
}

// NewPostgres starts a server whose commits survive a crash.
func NewPostgres(tb testing.TB) *Postgres {
	tb.Helper()
	s := pgtest.Server(tb, true)
	url := s.URL("postgres")
	if err := Migrate(tb.Context(), url); err != nil {
		tb.Fatal(err)
	}
	pool, err := pgxpool.New(tb.Context(), url+"&pool_max_conns=16")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(pool.Close)
	return &Postgres{s, pool}
}

// StopAndStart shuts the server down cleanly and starts it again.
func (p *Postgres) StopAndStart(tb testing.TB) {
	tb.Helper()
	if err := p.Stop(); err != nil {
		tb.Fatal(err)
	}
	p.start(tb)
}

// KillAndStart kills the server and lets it recover.
func (p *Postgres) KillAndStart(tb testing.TB) {
	tb.Helper()
	if err := p.Kill(); err != nil {
		tb.Fatal(err)
	}
	p.start(tb)
}

func (p *Postgres) start(tb testing.TB) {
	tb.Helper()
	if err := p.Restart(tb.Context()); err != nil {
		tb.Fatal(err)
	}
}

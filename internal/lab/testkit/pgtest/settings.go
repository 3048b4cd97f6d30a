package pgtest

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Alter changes default settings of a pool's database, each given as "name = value". Only new sessions see the change.
func Alter(tb testing.TB, pool *pgxpool.Pool, settings ...string) {
	tb.Helper()
	cfg := pool.Config().ConnConfig
	cfg.RuntimeParams["default_transaction_read_only"] = "off"
	conn, err := pgx.ConnectConfig(tb.Context(), cfg)
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	defer conn.Close(tb.Context())
	for _, setting := range settings {
		if _, err := conn.Exec(tb.Context(), "alter database "+pgx.Identifier{cfg.Database}.Sanitize()+" set "+setting); err != nil {
			tb.Fatalf("pgtest: set %s: %v", setting, err)
		}
	}
}

// Reopen opens another pool on the same database, with a changed configuration. It is closed when the test ends.
func Reopen(tb testing.TB, pool *pgxpool.Pool, change func(*pgx.ConnConfig)) *pgxpool.Pool {
	tb.Helper()
	cfg := pool.Config()
	change(cfg.ConnConfig)
	other, err := pgxpool.NewWithConfig(tb.Context(), cfg)
	if err != nil {
		tb.Fatalf("pgtest: %v", err)
	}
	tb.Cleanup(other.Close)
	return other
}

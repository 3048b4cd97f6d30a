//go:build full

package doctor_test

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestServerWithoutWALFunctionsIsExplained(t *testing.T) {
	t.Parallel()
	cfg := doctor.Config{DatabaseURL: pgtest.Server(t, true).URL("postgres"), Timeout: meshtest.Patience}
	_, by := examine(t, cfg)
	expect(t, by, "postgres.wal", doctor.OK, "relays can tell")

	conn, err := pgx.Connect(t.Context(), cfg.DatabaseURL)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	for _, sql := range []string{`select pg_create_physical_replication_slot('reader', true)`, pgtest.RefuseWALFunctions} {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	_, by = examine(t, cfg)
	expect(t, by, "postgres.wal", doctor.OK, "cannot tell a restart from a failover")
	expect(t, by, "postgres.replication_slots reader", doctor.Warning, "inactive, retains an unknown amount")
}

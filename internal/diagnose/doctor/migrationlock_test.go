//go:build full

package doctor_test

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/doctor"
)

func TestMigrationLockOfAnIdleSessionIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	conn, err := pgx.Connect(t.Context(), p.cfg.DatabaseURL)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if _, err := conn.Exec(t.Context(), `select pg_advisory_lock(hashtextextended('jetmesh.migrate.mesh', 0))`); err != nil {
		t.Fatal(err)
	}
	const check = "postgres.migration_lock"
	_, by := examineUntil(t, p.cfg, "the lock", func(by map[string]doctor.Finding) bool { return by[check].Level != "" })
	expect(t, by, check, doctor.Warning, fmt.Sprint("process ", conn.PgConn().PID()))
}

//go:build full

package doctor_test

import (
	"context"
	"testing"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/mesh"
)

func TestUnreadableBackupIsCalledUnchecked(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.cfg.Lost = func(context.Context, *pgxpool.Pool, *mesh.Mesh) (int, error) {
		return 0, &pgconn.PgError{Code: pgerrcode.InsufficientPrivilege, Message: "permission denied for table admin_backup"}
	}
	_, by := examine(t, p.cfg)
	expect(t, by, "admin.backup", doctor.OK, "not checked")
}

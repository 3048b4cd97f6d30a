//go:build full

package outbox_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/outbox"
)

// What programs of release 0.1 (commit e6ed3ef) ask of a schema, and what their `migrate down` does. It stays as it is.
var firstRelease = []struct{ name, up, down string }{ // with the SHA-256 of both files
	{"0001_outbox", "915442a2db505e0949db0fe705595d16d172f866606cd806b44355dea3606579", "08bacf33eb3747f1dc16b4785b8516d48eb65c0d045a65f7217071ee7566b0c3"},
	{"0002_takeover", "e0140d108a8468000b17841bcb433bbb91a0c1a0c62660927a8959ac29160dab", "5132d700b54be2489d33574732ec2fef63fe19a9cdddb6e84993e991bb2dfa55"},
	{"0003_saga", "2e174ed333b9fc6aacbff4f3906e53d0304e15d7c1572a40c7d048c1d3b46e64", "66ebc1f97235b58e3410536f07fd1dff42b464578c6eb054d3fcbe1efca9ef0b"},
}

// firstReleaseValidates returns the error with which a program of release 0.1 refuses the schema mesh.
func firstReleaseValidates(t *testing.T, conn *pgx.Conn) error {
	t.Helper()
	rows, err := conn.Query(t.Context(), `select version, name, checksum from mesh.schema_version order by version`)
	if err != nil {
		t.Fatal(err)
	}
	type record struct {
		Version        int
		Name, Checksum string
	}
	applied, err := pgx.CollectRows(rows, pgx.RowToStructByPos[record])
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range applied {
		if i >= len(firstRelease) {
			return fmt.Errorf("version %d is newer than this program knows", r.Version)
		}
		if r.Version != i+1 || r.Checksum != firstRelease[i].up {
			return fmt.Errorf("migration %d (%s) is not the one of this program", r.Version, r.Name)
		}
	}
	if len(applied) < len(firstRelease) {
		return fmt.Errorf("%d migrations are applied", len(applied))
	}
	return nil
}

// firstReleaseMigratesDown takes back the migrations above a version.
func firstReleaseMigratesDown(t *testing.T, conn *pgx.Conn, to int) {
	t.Helper()
	if err := firstReleaseValidates(t, conn); err != nil {
		t.Fatal(err)
	}
	for i := len(firstRelease); i > to; i-- {
		m := firstRelease[i-1]
		file, err := os.ReadFile("migrations/" + m.name + ".down.sql")
		if err != nil {
			t.Fatal(err)
		}
		if sum := fmt.Sprintf("%x", sha256.Sum256(file)); sum != m.down {
			t.Fatalf("%s.down.sql is not that of release 0.1", m.name)
		}
		err = pgx.BeginFunc(t.Context(), conn, func(tx pgx.Tx) error {
			_, err := tx.Exec(t.Context(), outbox.DefaultSchema.SQL(string(file))+fmt.Sprintf(`; delete from mesh.schema_version where version = %d`, i))
			return err
		})
		if err != nil {
			t.Fatalf("take back migration %d as release 0.1 does: %v", i, err)
		}
	}
}

//go:build full

package doctor_test

import (
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestDoctorWorksUnderAnySettingsAndNamesTheHarmfulOnes(t *testing.T) {
	t.Parallel()
	pgtest.NeedVersion(t, 14, "idle_session_timeout")
	p := newPatient(t)
	p.cfg.ConnectNATS = nil
	p.exec(`alter table mesh.outbox enable row level security`)
	pgtest.Alter(t, p.Pool, "datestyle = German", "client_encoding = LATIN1", "default_transaction_read_only = on", "idle_session_timeout = 1999")
	// Postgres ends the session of a doctor that stands still for 2 s.
	_, by := examineUntil(t, p.cfg, "the checks to pass", func(by map[string]doctor.Finding) bool {
		for _, name := range []string{"clock.postgres", "schema.migrations", "outbox.table", "outbox.unpublished"} {
			if by[name].Level != doctor.OK {
				t.Logf("%s: %+v", name, by[name])
				return false
			}
		}
		return by["postgres.settings"].Level != doctor.Error
	})
	expect(t, by, "postgres.settings read_only", doctor.Error, "default_transaction_read_only")
	expect(t, by, "postgres.settings client_encoding", doctor.Warning, "LATIN1")
	expect(t, by, "postgres.settings idle_session_timeout", doctor.Warning, "1.999s")
	expect(t, by, "postgres.settings row_security", doctor.Warning, "outbox")
}

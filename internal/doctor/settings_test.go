package doctor_test

import (
	"testing"

	"jetmesh/internal/doctor"
	"jetmesh/internal/pgtest"
)

func TestDoctorWorksUnderAnySettingsAndNamesTheHarmfulOnes(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.cfg.ConnectNATS = nil
	p.exec(`alter table mesh.outbox enable row level security`)
	pgtest.Alter(t, p.Pool, "datestyle = German", "client_encoding = LATIN1", "default_transaction_read_only = on", "idle_session_timeout = 1999")
	_, by := examine(t, p.cfg)
	for _, name := range []string{"clock.postgres", "schema.migrations", "outbox.table", "outbox.unpublished"} {
		expect(t, by, name, doctor.OK, "")
	}
	expect(t, by, "postgres.settings read_only", doctor.Error, "default_transaction_read_only")
	expect(t, by, "postgres.settings client_encoding", doctor.Warning, "LATIN1")
	expect(t, by, "postgres.settings idle_session_timeout", doctor.Warning, "1.999s")
	expect(t, by, "postgres.settings row_security", doctor.Warning, "outbox")
}

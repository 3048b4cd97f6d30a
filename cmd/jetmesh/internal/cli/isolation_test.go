//go:build full

package cli

import (
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
)

func TestOperatorsWorkIgnoresTheDefaultIsolation(t *testing.T) {
	t.Parallel()
	m := lossy(t, backupKey)
	_, err := m.Pool.Exec(t.Context(), `
		create sequence serializable_writes;
		create function count_write() returns trigger language plpgsql as $$ begin
			perform nextval('serializable_writes') where current_setting('transaction_isolation') = 'serializable';
			return null;
		end $$;
		create trigger counted before insert or update on mesh.admin_backup execute function count_write();
		create trigger counted before update on mesh.inbox execute function count_write()`)
	if err != nil {
		t.Fatal(err)
	}
	pgtest.Alter(t, m.Pool, "default_transaction_isolation = serializable")
	m.Pool.Reset()
	check := func(what string) {
		t.Helper()
		var wrote bool
		if err := m.Pool.QueryRow(t.Context(), `select is_called from serializable_writes`).Scan(&wrote); err != nil || wrote {
			t.Fatalf("%s ran serializable: %t, %v", what, wrote, err)
		}
	}

	m.expect(exitOK, "mesh_", "", "token create --name good --permission *")
	check("token create")
	if _, err := operator.DefaultSchema.RenameInbox(t.Context(), m.Pool, "mail", "mailer"); err != nil {
		t.Fatal(err)
	}
	check("RenameInbox")
	m.loseStore()
	meshtest.On(t, m.Pool, m.NC)
	m.expect(exitOK, "(good)", "", "topology restore")
	check("topology restore")
}

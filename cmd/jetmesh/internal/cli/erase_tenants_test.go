//go:build full

package cli

import (
	"strings"
	"testing"

	"jetmesh/mesh"
)

func TestEraseNamesSeveralTenants(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.relay()
	must(in.Pool.Exec(t.Context(), `select mesh.publish('permit.issued', 'permit', '21', '{}', headers => '{"tenant": "acme"}'),
		mesh.write('mail', 'permit.due', 'permit', '21', '{}', headers => '{"tenant": "bolt"}'),
		mesh.write('mail', 'permit.due', 'permit', '21', '{}'),
		mesh.write('mail', 'permit.due', 'permit', '22', '{}', headers => '{"tenant": "core"}')`))(t)

	const warning = `2 tenants have "permit" "21", and an erasure covers them all: "acme", "bolt".`
	in.expect(exitOK, warning, "erase", "permit", "21", "--dry-run")
	in.expect(exitUsage, warning, "erase", "permit", "21") // before the question, which gets no answer
	in.expect(exitOK, warning, "erase", "permit", "21", "--yes", "--skip-unfinished")
	code, out, _ := runCommand(t, "erase", "permit", "22", "--dry-run", "--nats-url", in.roles.URL(mesh.RoleAdmin), "--database-url", in.Pool.Config().ConnString())
	if code != exitOK || strings.Contains(out, "Warning") {
		t.Errorf("one tenant: exit code %d and\n%s", code, out)
	}
}

//go:build full

package cli

import (
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

func TestEraseRefusesTheNATSOfAnotherMesh(t *testing.T) {
	t.Parallel()
	production, staging := newInstallation(t), newInstallation(t)
	production.relay()
	e := meshtest.Event("mail")
	id := production.Write(e)[0].Row.ID
	code, out, errs := runCommand(t, "erase", e.AggregateType, e.AggregateID, "--yes", "--skip-unfinished",
		"--database-url", production.Pool.Config().ConnString(), "--nats-url", staging.roles.URL(mesh.RoleAdmin))
	if code != exitFailure || !strings.Contains(errs, "no relay on this mesh") {
		t.Errorf("exit code %d, want a refusal:\n%s%s", code, out, errs)
	}
	if row, _ := production.Row(id); row.Purged() {
		t.Error("the row was erased")
	}
}

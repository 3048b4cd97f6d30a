//go:build full

package deployments

import (
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestTokenIsRevokedWhileNATSIsDown(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), clitest.ConnectTo(t, server.URL()))
	servers := []string{"--nats-url", server.URL(), "--database-url", env.Pool.Config().ConnString()}
	code, token, stderr := runCommand(t, append([]string{"token", "create", "--name", "leaked", "--permission", "*"}, servers...)...)
	if code != exitOK {
		t.Fatal(stderr)
	}
	server.Kill()
	code, _, stderr = runCommand(t, append([]string{"token", "revoke", strings.Split(token, "_")[1]}, servers...)...)
	if code != exitOK || !strings.Contains(stderr, "only in this database") {
		t.Errorf("want exit code 0 and a warning that the change is only in the database, got exit code %d: %s", code, stderr)
	}
	var revoked bool
	if err := env.Pool.QueryRow(t.Context(), `select document->>'revokedAt' is not null from mesh.admin_backup where key like 'token.%'`).Scan(&revoked); err != nil || !revoked {
		t.Errorf("the copy is not revoked: %v", err)
	}
}

//go:build full

package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

// A token made on the command line opens the API that serve answers as the admin user, until it is revoked.
func TestTokenOpensTheAdminAPIUntilRevoked(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	call := func(args ...string) (string, string, int) {
		var stdout, stderr output
		code := runHere(t.Context(), t, append(args, "--nats-url", roles.URL(mesh.RoleAdmin), "--log-level", "error"), &stdout, &stderr)
		return stdout.String(), stderr.String(), code
	}
	if _, stderr, code := call("topology", "apply"); code != exitOK {
		t.Fatal(stderr)
	}
	database := pgtest.Pool(t, meshtest.Migrate).Config().ConnString()
	_, out := clitest.StartServe(t, database, roles.URL(mesh.RoleAdmin), "--roles", "admin", "--admin-listen", "127.0.0.1:0", "--log-level", "warn")
	line, err := out.ReadString('\n')
	url, ok := strings.CutPrefix(strings.TrimSpace(line), "jetmesh serve: admin API at ")
	if err != nil || !ok {
		t.Fatalf("it says %q, %v", line, err)
	}
	text, stderr, code := call("token", "create", "--name", "console", "--permission", "outbox:audit:view", "--expires-in", "1h")
	if code != exitOK || !strings.HasPrefix(text, "mesh_") {
		t.Fatalf("want exit code 0 and a token, got %d %s %s", code, text, stderr)
	}
	status := func(token string) int {
		req, err := http.NewRequestWithContext(t.Context(), "GET", url+"/api/v1/admin/outbox/audit", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		answer, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		return answer.StatusCode
	}
	meshtest.Await(t, "the token to be good", func() bool { return status(strings.TrimSpace(text)) == 200 })
	listed, _, _ := call("token", "ls", "-o", "json")
	var list []struct{ ID, Name string }
	if err := json.Unmarshal([]byte(listed), &list); err != nil || len(list) != 1 || list[0].Name != "console" || strings.Contains(listed, "secret") {
		t.Fatalf("want the token console without its secret, got %s %v", listed, err)
	}
	if said, stderr, code := call("token", "revoke", list[0].ID); code != exitOK {
		t.Fatalf("token revoke: exit code %d, want 0: %s%s", code, said, stderr)
	}
	meshtest.Await(t, "the token to be refused", func() bool { return status(strings.TrimSpace(text)) == 401 })
	if said, stderr, code := call("topology", "restore", "--database-url", database); code != exitOK || !strings.Contains(said, "nothing to restore") {
		t.Errorf("restore: exit code %d, %s%s", code, said, stderr)
	}
	if table, _, _ := call("token", "ls"); !strings.Contains(table, "revoked") {
		t.Errorf("want a revoked token in the list, got %v", table)
	}
	if _, stderr, code := call("token", "create", "--name", "x", "--permission", "*", "--expires-in", "0s"); code != exitUsage || !strings.Contains(stderr, "leave it out for a token that never expires") {
		t.Errorf("a token of no duration: exit code %d, %s", code, stderr)
	}
	for _, wrong := range [][]string{{"token", "create", "--name", "x", "--permission", "outbox:event:all"}, {"token", "create", "--name", "x"}, {"token", "revoke", "no-id"}} {
		if _, stderr, code := call(wrong...); code != exitUsage {
			t.Errorf("%q: exit code %d, want 2: %s", wrong, code, stderr)
		}
	}
	if denied := roles.Denied(); len(denied) > 0 {
		t.Errorf("want no denied subjects, got %q", denied)
	}
}

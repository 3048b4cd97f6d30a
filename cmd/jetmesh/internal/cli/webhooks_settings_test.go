//go:build full

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
)

const hookSecret = "hunter2-hunter2"

// What is wrong with the settings is told by name, and no secret with it; jetmesh config shows none either.
func TestWebhookSettingsAreCheckedAndHidden(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	var stdout, stderr output
	if code := runHere(t.Context(), t, []string{"serve", "--roles", "webhook", "--nats-url", "nats://127.0.0.1:1", "--database-url", pool.Config().ConnString(),
		"--webhook-ssrf-denied-networks", "198.51.100.0/24,here"}, &stdout, &stderr); code != exitUsage || !strings.Contains(stderr.String(), "deniedNetworks") {
		t.Errorf("no network: exit code %d: %s", code, stderr.String())
	}
	file := filepath.Join(t.TempDir(), "endpoints.yaml")
	for text, want := range map[string]string{
		"a:\n  endpoint: https://h.example\n  secrt: hunter2": ":3: unknown field: a takes enabled,", "- hunter2": ":1: must be lines", "a:\n  secret: hunter2-hunter2": "endpoints.a.endpoint is missing",
		"a:\n  endpoint: ftp://hunter2": "endpoints.a.url cannot be used", "a:\n  endpoint: https://h.example\n  connect-timeout: hunter2": ":3: connect-timeout must be a duration",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var stdout, stderr output
		code := runHere(t.Context(), t, []string{"serve", "--roles", "webhook", "--nats-url", "nats://127.0.0.1:1", "--database-url", pool.Config().ConnString(),
			"--webhook-enabled", "--webhook-secret", hookSecret, "--webhook-endpoints-file", file}, &stdout, &stderr)
		if code != exitUsage || !strings.Contains(stderr.String(), want) || strings.Contains(stderr.String(), "hunter2") {
			t.Errorf("%q: exit code %d, want 2 with %q and no secret: %s", text, code, want, stderr.String())
		}
	}
}

//go:build full

package cli

import (
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
)

// What config shows is what a command works with.
func TestACommandTakesTheFileAndItsVariables(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t, nil)
	setVariable(t, "JETMESH_SCHEMA", "billing")
	path := clitest.SettingsFile(t, "database-url: "+url, "max-lag: 5 # of serve")
	if code, out, errs := runCommand(t, "migrate", "up", "--config", path); code != exitOK {
		t.Fatalf("want exit code 0, got exit code %d, %s%s", code, out, errs)
	}
	if code, out, errs := runCommand(t, "migrate", "validate", "--schema", "billing", "--config", path); code != exitOK || !strings.Contains(out, "schema billing is at") {
		t.Errorf("want exit code 0 for the schema billing, got exit code %d, %s%s", code, out, errs)
	}
}

// A value that is of the right kind and out of its range is named by what has set it, too.
func TestServeNamesTheSourceOfAValueThatIsOutOfRange(t *testing.T) {
	t.Parallel()
	server, _ := natstest.Start(t)
	path := clitest.SettingsFile(t, "max-lag: -1", "outbox-poll-interval: 1h", "nats-url: "+server.URL(), "database-url: "+pgtest.URL(t, meshtest.Migrate))
	setVariable(t, "JETMESH_CLAIM_TIMEOUT", "1ms")
	setVariable(t, "JETMESH_OUTBOX_GRACE", "1ms")
	code, _, errs := runCommand(t, "serve", "--config", path, "--log-level", "error", "--max-bytes", "16777216", "--retention", "1s", "--outbox-batch-size", "-1", "--outbox-max-attempts", "101")
	for _, want := range []string{path + ":1: max-lag must be", "JETMESH_CLAIM_TIMEOUT must be", "--retention must be",
		path + ":2: outbox-poll-interval must be", "JETMESH_OUTBOX_GRACE must be", "--outbox-batch-size must be", "--outbox-max-attempts must be"} {
		if !strings.Contains(errs, want) {
			t.Errorf("the errors lack %q", want)
		}
	}
	if code != exitUsage || t.Failed() {
		t.Errorf("want exit code 2 with every error and no secret, got exit code %d: %s", code, errs)
	}
}

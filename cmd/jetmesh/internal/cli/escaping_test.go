//go:build full

package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

func TestForeignTextCannotControlTheTerminal(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	const foreign = "moved\x1b[2J\u009b31m\u202e\a"
	if _, err := webhook.NewStates(m).SetAsTenant(t.Context(), "webhook", "default", true, "acme", foreign); err != nil {
		t.Fatal(err)
	}
	doctor := []string{"doctor", "--timeout", "1m", "--nats-url", server.URL()}
	for _, args := range [][]string{doctor, append(doctor, "-o", "json"), {"--" + foreign}} {
		_, out, errs := runCommand(t, args...)
		if all := out + errs; !strings.Contains(all, `moved\u001b[2J`) || strings.ContainsAny(all, "\x1b\u009b\u202e\a") {
			t.Errorf("%q: output is %q, want control characters escaped", args, all)
		}
		if args[len(args)-1] == "json" && !json.Valid([]byte(out)) {
			t.Errorf("not JSON: %s", out)
		}
	}
}

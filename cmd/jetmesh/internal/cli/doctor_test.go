//go:build full

package cli

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestDoctorEndsWithWhatItFound(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	setVariable(t, "JETMESH_DATABASE_URL", env.Pool.Config().ConnString())
	examine := func(wantCode int, args ...string) (r doctor.Report) {
		t.Helper()
		code, out, errs := clitest.DoctorWithRelay(t, append([]string{"-o", "json"}, args...)...)
		if err := json.Unmarshal([]byte(out), &r); err != nil || code != wantCode {
			t.Fatalf("code %d, want %d, %v: %s%s", code, wantCode, err, out, errs)
		}
		return r
	}
	if r := examine(exitFailure, "--nats-url", server.URL()); r.Errors != 1 || r.Findings[0].Check != "jetmesh.version" { // no relay
		t.Errorf("want one error, and jetmesh.version as the first finding, got %+v", r)
	}
	relay, _ := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to work", func() bool { return relay.Stats().Active })
	if r := examine(exitOK); r.Errors != 0 || r.Warnings == 0 { // NATS is not named
		t.Errorf("want warnings but no errors, got %+v", r)
	}
	examine(exitFailure, "--strict")
	setVariable(t, "JETMESH_NATS_URL", server.URL())
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	meshtest.Await(t, "everything to be well", func() bool {
		code, out, _ := runCommand(t, "doctor", "--strict", "--timeout", "20s")
		return code == exitOK && strings.HasPrefix(out, "LEVEL") && !strings.Contains(out, "->")
	})
	setVariable(t, "JETMESH_NATS_URL", "")
	setVariable(t, "JETMESH_DATABASE_URL", "")
	for _, args := range [][]string{{}, {"--database-url", "postgres://h/d", "--timeout", "1h"}, {"-o", "xml"}} {
		if code, _, errs := runCommand(t, append([]string{"doctor"}, args...)...); code != exitUsage {
			t.Errorf("%q: exit code %d, want 2: %s", args, code, errs)
		}
	}
}

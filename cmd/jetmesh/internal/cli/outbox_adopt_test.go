//go:build full

package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOutboxAdoptAsksAndIsToldOfByDoctor(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	original := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	begin := func(env *meshtest.Env) (stop func()) {
		t.Helper()
		if _, err := operator.DefaultSchema.AdoptCopy(t.Context(), env.Pool); err != nil {
			t.Fatal(err)
		}
		relay, stop := env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the relay to work", func() bool { return relay.Stats().Active })
		// Only this shows adopt that the relay is there, and it begins later.
		m, err := mesh.New(nc, mesh.Config{Logger: env.Log})
		if err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the relay to read outcomes", func() bool {
			readers, _ := engine.Of(m).Registry.OutcomeReaders(t.Context())
			return slices.ContainsFunc(readers, func(r registry.OutcomeReader) bool { return r.Waiting > 0 })
		})
		return stop
	}
	source := func(env *meshtest.Env) (id string) {
		t.Helper()
		if err := env.Pool.QueryRow(t.Context(), `select source_id::text from mesh.meta`).Scan(&id); err != nil {
			t.Fatal(err)
		}
		return id
	}
	begin(original)()
	env := original.Copy()
	o := clitest.Operator{T: t, Path: clitest.Program(t), Env: []string{"JETMESH_NATS_URL=" + server.URL(), "JETMESH_DATABASE_URL=" + env.Pool.Config().ConnString()}}
	o.Expect(exitFailure, "run `jetmesh outbox adopt` before you start a relay", "", "doctor") // no relay works

	stop := begin(original)
	o.Expect(operate.ExitConflict, "", "the original is in use: stop that relay", "outbox", "adopt", "--yes")
	stop()
	stop = begin(env)
	if code, out, errs := clitest.DoctorWithRelay(t, "--nats-url", server.URL(), "--database-url", env.Pool.Config().ConnString()); code != exitOK ||
		!strings.Contains(out, "began as a copy of "+source(original)+"; if the original is gone, run `jetmesh outbox adopt`") {
		t.Errorf("doctor: code %d\n%s%s", code, out, errs)
	}
	o.Expect(exitUsage, "", "give --yes", "outbox", "adopt")
	if code, _, errs := o.Run("n\n", "outbox", "adopt"); code != exitFailure || !strings.Contains(errs, "Is the original permanently gone") {
		t.Errorf("code %d, stderr %q", code, errs)
	}
	if code, out, errs := o.Run("y\n", "outbox", "adopt"); code != exitOK || !strings.Contains(out, "outbox "+source(env)+" has taken the place of "+source(original)) ||
		!strings.Contains(out, "lost the effects of other outboxes' events") || !strings.Contains(out, "advance your own sequences") {
		t.Errorf("code %d, stdout %q, stderr %q", code, out, errs)
	}
	js, _ := jetstream.New(nc) // fails only for invalid options
	audit, err := js.Stream(t.Context(), "MESH_AUDIT")
	if err != nil {
		t.Fatal(err)
	}
	if last, err := audit.GetMsg(t.Context(), audit.CachedInfo().State.LastSeq); err != nil || !strings.Contains(string(last.Data), "adoptOutbox") {
		t.Errorf("the audit log does not end with the adoption: %v", err)
	}
	o.Expect(exitOK, "nothing to adopt", "", "outbox", "adopt", "--yes")
	if _, out, _ := o.Run("", "doctor"); strings.Contains(out, "outbox adopt") {
		t.Errorf("doctor speaks of a copy still: %s", out)
	}
	o.Expect(exitUsage, "", "source must be a UUID", "outbox", "adopt", "orders")

	stop()
	again := env.Copy()
	o.Env[1] = "JETMESH_DATABASE_URL=" + again.Pool.Config().ConnString()
	o.Expect(exitOK, "the outbox continues as "+source(env), "", "outbox", "adopt", "--yes")
}

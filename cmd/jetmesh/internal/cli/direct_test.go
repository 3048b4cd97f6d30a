package cli

import (
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// installation is a mesh on a server with the users of nats.conf.
type installation struct {
	*meshtest.Env // connected as admin
	t             *testing.T
	roles         *meshtest.Roles
}

func newInstallation(t *testing.T) installation {
	roles := meshtest.StartRoles(t)
	return installation{meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)), t, roles}
}

// expect runs a command in this process, as admin.
func (in installation) expect(code int, text string, args ...string) {
	in.t.Helper()
	var out output
	got := runHere(in.t.Context(), in.t, append([]string{"--nats-url", in.roles.URL(mesh.RoleAdmin), "--database-url", in.Pool.Config().ConnString()}, args...), &out, &out)
	if got != code || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) {
		in.t.Errorf("%q: exit code %d, want %d and %q in\n%s", args, got, code, text, out.String())
	}
}

// relay starts a relay, and waits until it reads outcomes.
func (in installation) relay() (m *mesh.Mesh, source string, stop func()) {
	in.t.Helper()
	_, stop = in.roles.As(in.Env, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	m, err := mesh.New(in.NC, mesh.Config{Logger: in.Log})
	if err != nil {
		in.t.Fatal(err)
	}
	meshtest.Await(in.t, "the relay to read outcomes", func() bool {
		if readers, err := engine.Of(m).Registry.OutcomeReaders(in.t.Context()); err == nil && len(readers) == 1 && readers[0].Waiting > 0 {
			source = readers[0].Source
		}
		return source != ""
	})
	return m, source, stop
}

func (in installation) publishOutcome(source string) {
	in.t.Helper()
	js, err := jetstream.New(in.roles.Connect(mesh.RoleHandler))
	if err == nil {
		_, err = js.Publish(in.t.Context(), "mesh.outcomes."+source, make([]byte, 1000))
	}
	if err != nil {
		in.t.Fatal(err)
	}
}

func TestTopologyApplyChangesSizesOnlyWhenAskedAndDeletesNothing(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	in.publishOutcome(uuid.NewString())
	for _, c := range []struct {
		flags string
		code  int
		text  string
	}{
		{"--max-bytes 9000000", exitFailure, "--change alters"},
		{"--max-bytes 9000000 --change", exitOK, "changed MESH_EVENTS: max_bytes from 268435456 to 9000000"},
		{"--max-bytes 9000000", exitOK, "exists MESH_EVENTS"},
		{"--change --size KV_mesh-failures=99000000", exitOK, "changed KV_mesh-failures: max_bytes from 67108864 to 99000000"},
		{"--change --size MESH_OUTCOMES=1000", exitFailure, "could delete messages"},
		{"--change --size MESH_AUDIT=99000000", exitFailure, "allow this user $JS.API.STREAM.UPDATE.MESH_AUDIT"},
		{"--change --replicas 3", exitFailure, "3 replicas need a cluster"},
		{"--change --size OTHER=1", exitUsage, "names no stream of the mesh"},
		{"--size MESH_DEAD=1", exitUsage, "--size needs --change"},
	} {
		in.expect(c.code, c.text, strings.Fields("topology apply "+c.flags)...)
	}
}

func TestOutboxForgetFreesTheOutcomesOfOneOutbox(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	m, source, stop := in.relay()
	in.expect(operate.ExitConflict, "a relay reads", "outbox", "forget", source, "--yes")
	stop()
	withoutDurable := uuid.NewString()
	in.publishOutcome(source)
	in.publishOutcome(withoutDurable)
	in.expect(exitFailure, "jetmesh outbox forget "+withoutDurable, "doctor", "-o", "json", "--timeout", "20s")
	in.expect(exitUsage, "must be a UUID", "outbox", "forget", "*", "--yes")
	in.expect(exitUsage, "Is its database permanently gone?", "outbox", "forget", source)
	in.expect(exitOK, "1 message purged", "outbox", "forget", source, "--yes")
	in.expect(operate.ExitNotFound, "no outbox", "outbox", "forget", source, "--yes")
	if left, err := upkeep.UnreadOutcomes(t.Context(), m); err != nil || len(left) != 1 || left[withoutDurable] != 1 {
		t.Errorf("outcomes left: %v, error %v", left, err)
	}
	in.expect(exitOK, "1 message purged", "outbox", "forget", withoutDurable, "--yes")
}

//go:build full

package deployments

import (
	"context"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A limit on the size of the server's files makes a write fail as a full disk does.
func TestNATSThatRefusesWritesSinceItsDiskWasFullIsNamed(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t)
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	database := env.Pool.Config().ConnString()
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	relay := clitest.ServeMonitored(t, database, server.URL(), "--outbox-grace", "1s")
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	limitFiles := func(bytes uint64) {
		if err := unix.Prlimit(server.Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}, nil); err != nil {
			t.Fatal(err)
		}
	}
	limitFiles(100_000)
	large := meshtest.Event("orders")
	large.Payload = []byte(`"` + strings.Repeat("x", 200_000) + `"`)
	id := env.Write(large)[0].Row.ID
	const remedy = "free the disk, then restart NATS"
	relay.Await("/readyz", 503, remedy)

	limitFiles(unix.RLIM_INFINITY)
	o := clitest.Operator{T: t, Path: clitest.Program(t), Env: []string{"JETMESH_DATABASE_URL=" + database, "JETMESH_NATS_URL=" + server.URL()}}
	if out := o.Expect(exitFailure, remedy, "", "doctor", "-o", "json", "--timeout", "30s"); !strings.Contains(out, "file too large") {
		t.Errorf("doctor does not name the cause: %s", out)
	}
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
	relay.Await("/readyz", 200, "ready")
}

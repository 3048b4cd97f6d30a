package consume

import (
	"os"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(m.Run)) }

// newPool returns a pool on a server of its own, with the mesh's streams.
func newPool(t *testing.T) *Pool {
	t.Helper()
	_, nc := natstest.Start(t)
	m, err := mesh.New(nc, mesh.Config{Instance: "test", Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	b := bus.New(m)
	streams, l := topology.New(b, mesh.Topology{}, false), ledger.New(b)
	if _, err := streams.Apply(t.Context(), mesh.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20}); err != nil {
		t.Fatal(err)
	}
	reg := registry.New(b, l)
	return New(b, streams, l, reg, deadletter.New(b, reg), Config{})
}

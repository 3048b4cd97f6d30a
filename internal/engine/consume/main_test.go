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
	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/mesh/meshtype"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(m.Run)) }

// newPool returns a pool on a server of its own, with the mesh's streams.
func newPool(t *testing.T) *Pool {
	t.Helper()
	_, nc := natstest.Start(t)
	names, _ := meshtype.NewNames("")
	b, err := bus.New(nc, names, bus.Config{Instance: "test", Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	streams, l := topology.New(b, meshtype.Topology{}, false), ledger.New(b)
	if _, err := streams.ApplyTopology(t.Context(), meshtype.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20}); err != nil {
		t.Fatal(err)
	}
	reg := registry.New(b, l)
	return New(b, streams, l, reg, deadletter.New(b, reg), Config{})
}

package engine

import (
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/topology"
)

// Layers are the parts of one mesh, from the lowest to the highest.
type Layers struct {
	Bus         *bus.Bus
	Topology    *topology.Manager
	Ledger      *ledger.Ledger
	Registry    *registry.Registry
	DeadLetters *deadletter.Store
	Pool        *consume.Pool
}

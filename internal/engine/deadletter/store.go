package deadletter

import (
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/registry"
)

// A Store writes and reads the stream of dead letters.
type Store struct {
	bus      *bus.Bus
	registry *registry.Registry // knows the former names of a subscription
}

// New makes the store of a mesh's dead letters.
func New(b *bus.Bus, reg *registry.Registry) *Store { return &Store{bus: b, registry: reg} }

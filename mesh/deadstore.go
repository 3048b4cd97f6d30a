package mesh

import "jetmesh/internal/engine/bus"

// A Store writes and reads the stream of dead letters.
type Store struct {
	bus      *bus.Bus
	registry *Registry // knows the former names of a subscription
}

// NewStore makes the store of a mesh's dead letters.
func NewStore(b *bus.Bus, reg *Registry) *Store { return &Store{bus: b, registry: reg} }

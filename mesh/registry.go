package mesh

import (
	"sync"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/jsx/kv"
)

// A Registry reads and changes the subscriptions that the server knows. It is safe for concurrent use.
type Registry struct {
	Checkpoints Checkpoints

	bus    *bus.Bus
	ledger *ledger.Ledger

	restoring sync.Mutex
	restored  bool // the claims of all durables are there
}

// NewRegistry opens the bucket of checkpoints.
func NewRegistry(b *bus.Bus, l *ledger.Ledger) *Registry {
	return &Registry{Checkpoints: Checkpoints{kv.Open(b.JS, b.Names.FloorsBucket())}, bus: b, ledger: l}
}

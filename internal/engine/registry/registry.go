package registry

import (
	"context"
	"sync/atomic"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/slowlock"
)

// A Registry reads and changes the subscriptions that the server knows. It is safe for concurrent use.
type Registry struct {
	Checkpoints Checkpoints

	bus    *bus.Bus
	ledger *ledger.Ledger

	restoreMu slowlock.Mutex
	restored  bool // RestoreClaims has succeeded

	lockSeen atomic.Pointer[lockSighting]
}

// New opens the bucket of checkpoints.
func New(b *bus.Bus, l *ledger.Ledger) *Registry {
	return &Registry{Checkpoints: Checkpoints{kv.Open(b.JS, b.Names.FloorsBucket())}, bus: b, ledger: l}
}

// Checkpoints is the bucket mesh-floors. Package floors lists its keys.
type Checkpoints struct{ *kv.Bucket }

// HalfFull reports whether the bucket is more than half full. It returns false if the lookup fails.
func (f Checkpoints) HalfFull(ctx context.Context) bool {
	s, err := f.JS.Stream(ctx, f.Stream)
	if err != nil {
		return false
	}
	info := s.CachedInfo()
	return info.Config.MaxBytes > 0 && info.State.Bytes > uint64(info.Config.MaxBytes)/2
}

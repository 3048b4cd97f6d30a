package consume

import (
	"cmp"
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/retry"
)

// A ReadModel is a subscriber's data that its own code can empty for a rebuild.
type ReadModel interface {
	// Guard makes the handler that uses db keep to the read model's run.
	Guard(db sibling.Database)
	// Sync makes the read model's database and the subscriber in NATS agree.
	Sync(ctx context.Context, mesh ReadModelMesh) error
	// Reset acts on the request that Sync has found, if any.
	Reset(ctx context.Context, mesh ReadModelMesh) error
}

// ReadModelMesh is what a [ReadModel] needs of the mesh.
type ReadModelMesh struct {
	Store subscribers.Store
	Now   func() time.Time
	// CheckProcesses returns an error if a process runs the consumer without its read model's guard.
	CheckProcesses func(context.Context) error
}

const (
	readModelInterval = 2 * time.Second
	firstSyncTimeout  = 5 * time.Second
)

// syncReadModels syncs the read models of the consumers that the subscription has now.
func (r *runner) syncReadModels(ctx context.Context, reset bool) {
	for consumer, model := range r.sub.ReadModels {
		if !slices.Contains(r.sub.Consumers(), consumer) {
			continue
		}
		mesh := ReadModelMesh{Store: r.pool.registrar.store, Now: r.bus.Now, CheckProcesses: func(ctx context.Context) error {
			processes, err := r.registry.Processes(ctx)
			return cmp.Or(err, roster.CheckReadModel(processes, r.sub.Name, consumer))
		}}
		err := model.Sync(ctx, mesh)
		if err == nil && reset {
			err = model.Reset(ctx, mesh)
		}
		if err != nil && ctx.Err() == nil {
			bus.LogTransient(r.log, err).Str("consumer", consumer).Msg("cannot look after the read model, retrying")
		}
	}
}

// keepReadModels waits for rebuilds until ctx ends.
func (r *runner) keepReadModels(ctx context.Context) {
	for range retry.NowAndEvery(ctx, readModelInterval) {
		r.syncReadModels(ctx, true)
	}
}

package consume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/retry"
)

// A ReadModel is the data that a subscriber builds from its events. The subscriber's own code can empty it for a
// rebuild. Each rebuild begins a new run, and runs are numbered.
type ReadModel interface {
	// Guard makes the handler that uses db check the read model's current run, so that events of earlier runs have no
	// effect.
	Guard(db handlerdb.Database)
	// Sync reconciles the read model's state in its database with the subscriber's document in NATS.
	Sync(ctx context.Context, mesh ReadModelMesh) error
	// Reset empties the read model if Sync has found an operator's request to do so.
	Reset(ctx context.Context, mesh ReadModelMesh) error
}

// ReadModelMesh gives a [ReadModel] access to the parts of the mesh that it needs.
type ReadModelMesh struct {
	Store subscribers.Store
	Now   func() time.Time
	Log   zerolog.Logger
	Marks marks.Store
	// CheckProcesses returns an error if a process runs the consumer without its read model's guard, or if the
	// processes could not fill the read model again.
	CheckProcesses func(context.Context) error
}

const (
	readModelInterval = 2 * time.Second
	firstSyncTimeout  = 5 * time.Second
)

// syncReadModels syncs the read models of the subscription's current consumers. If reset is true, it also carries out
// pending reset requests.
func (r *runner) syncReadModels(ctx context.Context, reset bool) {
	for consumer, model := range r.sub.ReadModels {
		if !slices.Contains(r.sub.Consumers(), consumer) {
			continue
		}
		check := func(ctx context.Context) error { return r.checkProcesses(ctx, consumer) }
		mesh := ReadModelMesh{Store: r.pool.registrar.store, Now: r.bus.Now, Log: r.log, Marks: r.pool.marks(), CheckProcesses: check}
		err := model.Sync(ctx, mesh)
		if err == nil && reset {
			err = model.Reset(ctx, mesh)
		}
		if err != nil && ctx.Err() == nil {
			bus.LogTransient(r.log, err).Str("consumer", consumer).Msg("cannot look after the read model, retrying")
		}
	}
}

func (r *runner) checkProcesses(ctx context.Context, consumer string) error {
	processes, err := r.registry.Processes(ctx)
	if err != nil {
		return err
	}
	stored, err := r.pool.registrar.store.Get(ctx, consumer)
	if err != nil {
		return err
	}
	if two := roster.DifferentBuilds(processes, r.sub.Name, r.bus.Now()); two != nil && stored[0].Reset.Unforced {
		return fmt.Errorf("processes %s and %s run different builds: finish the deploy", two[0], two[1])
	}
	return cmp.Or(roster.CheckReadModel(processes, r.sub.Name, consumer), roster.CheckRefill(processes, r.sub.Name, consumer, stored[0].Active(), r.bus.Now()))
}

// keepReadModels syncs the read models and carries out reset requests every readModelInterval, until ctx ends.
func (r *runner) keepReadModels(ctx context.Context) {
	for range retry.NowAndEvery(ctx, readModelInterval) {
		r.syncReadModels(ctx, true)
	}
}

// resetWhileStopped carries out reset requests for a subscription that waits for a repair, since a reset makes that
// unnecessary. It returns after stoppedPollInterval at the latest, and leaves a notice.
func (pool *Pool) resetWhileStopped(ctx context.Context, sub *Subscription) {
	if len(sub.ReadModels) == 0 {
		return
	}
	r, notices := pool.newBindOnlyRunner(sub, pool.bus.Log.With().Str("subscription", sub.Name).Logger()), pool.notices[sub.Name]
	for until := time.Now().Add(stoppedPollInterval); len(notices) == 0 && time.Now().Before(until) && retry.Sleep(ctx, readModelInterval) == nil; {
		r.syncReadModels(ctx, true)
	}
	trySend(notices, struct{}{})
}

// markWriters notes in NATS which subscribers' handlers write events, so that a rebuild can warn of repeating them. It
// covers those without a read model too, because a deploy may add one just before the reset.
func (r *runner) markWriters(ctx context.Context) {
	due, marked := map[string]bool{}, map[string]bool{}
	for range retry.Every(ctx, readModelInterval) {
		for route := range r.sub.Topics {
			db := r.sub.Databases[route]
			outdated := !marked[route.Consumer] || r.sub.ReadModels[route.Consumer] != nil // only a reset ends the mark
			if db != nil && outdated && db.TakeWrote() {
				due[route.Consumer] = true
			}
		}
		for consumer := range due {
			if err := r.pool.registrar.store.MarkWrote(ctx, consumer); err != nil {
				r.log.Debug().Err(err).Str("consumer", consumer).Msg("cannot note that the subscriber writes events, retrying")
				continue
			}
			marked[consumer] = true
			delete(due, consumer)
		}
	}
}

package mesh

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/sibling"
)

// A task is work without events that runs beside the handlers, such as declaring recurring events.
type task struct {
	claims []string // what no other task of the mesh may have
	// run calls started once it is ready, and returns when ctx ends. An error stops the mesh.
	run func(ctx context.Context, log *zerolog.Logger, started func()) error
	db  sibling.Database // may be nil
}

func checkTasks(subs []Subscription) error {
	var errs []error
	claimed := map[string]bool{}
	for _, s := range subs {
		if s.task == nil {
			continue
		}
		for _, claim := range s.task.claims {
			if claimed[claim] {
				errs = append(errs, check.Errorf("name", "of %s is used twice: give each its own", claim))
			}
			claimed[claim] = true
		}
	}
	return errors.Join(errs...)
}

// runWithTasks runs the handlers and the tasks until one of them ends. The mesh has started when all have. The
// tasks wait for the handlers, so that a process that refuses to start changes no schedule.
func (m *Mesh) runWithTasks(ctx context.Context, handlers func(ctx context.Context, started func()) error) error {
	handling := make(chan struct{})
	parts := []func(context.Context, func()) error{func(ctx context.Context, started func()) error {
		return handlers(ctx, sync.OnceFunc(func() { close(handling); started() }))
	}}
	for _, s := range m.subs {
		if s.task != nil {
			parts = append(parts, func(ctx context.Context, started func()) error {
				select {
				case <-handling:
					return s.task.run(ctx, m.Logger(), started)
				case <-ctx.Done():
					return nil
				}
			})
		}
	}
	if len(parts) == 1 {
		return handlers(ctx, m.startup.Started)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var running sync.WaitGroup
	var ready atomic.Int64
	errs := make([]error, len(parts))
	for i, run := range parts {
		running.Go(func() {
			defer stop()
			errs[i] = run(ctx, sync.OnceFunc(func() {
				if int(ready.Add(1)) == len(parts) {
					m.startup.Started()
				}
			}))
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

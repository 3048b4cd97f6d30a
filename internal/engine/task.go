package engine

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/check"
	"jetmesh/mesh"
)

// A task is work without events that runs beside the handlers, such as declaring recurring events.
type task struct {
	claims []string // what no other task of the mesh may have
	// run calls started once it is ready, and returns when ctx ends. An error stops the mesh.
	run func(ctx context.Context, log *zerolog.Logger, started func()) error
}

// Task returns a subscription without handlers, for work that runs beside them. Two tasks cannot share a claim.
func Task(claims []string, run func(ctx context.Context, log *zerolog.Logger, started func()) error) mesh.Subscription {
	return with(mesh.Subscription{}, func(x *extra) { x.task = &task{claims: claims, run: run} })
}

// IsTask reports whether [Task] has made s.
func IsTask(s mesh.Subscription) bool { return extraOf(s).task != nil }

func checkTasks(subs []mesh.Subscription) error {
	var errs []error
	claimed := map[string]bool{}
	for _, s := range subs {
		if !IsTask(s) {
			continue
		}
		for _, claim := range extraOf(s).task.claims {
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
func (e *Engine) runWithTasks(ctx context.Context, handlers func(ctx context.Context, started func()) error) error {
	handling := make(chan struct{})
	parts := []func(context.Context, func()) error{func(ctx context.Context, started func()) error {
		return handlers(ctx, sync.OnceFunc(func() { close(handling); started() }))
	}}
	for _, s := range e.mesh.Added() {
		if task := extraOf(s).task; task != nil {
			parts = append(parts, func(ctx context.Context, started func()) error {
				select {
				case <-handling:
					return task.run(ctx, e.mesh.Logger(), started)
				case <-ctx.Done():
					return nil
				}
			})
		}
	}
	if len(parts) == 1 {
		return handlers(ctx, e.startup.Started)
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
					e.startup.Started()
				}
			}))
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

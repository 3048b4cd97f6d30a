//go:build unix

package main

import (
	"context"
	"os"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// tap listens to one of its sources.
func (h *handler) tap(source string) mesh.Subscription {
	s := mesh.Handle(mesh.RawRoute(source, workload.EventType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		h.journal.Append(workload.Tapped, d.ID, d.Attempt)
		return nil
	})
	return mesh.Tap(workload.Tap, s)
}

// runLateOwner waits until the drill creates ownerFile, then runs the owner of the tapped consumer.
func (h *handler) runLateOwner(ctx context.Context, nc *nats.Conn) error {
	for _, err := os.Stat(h.ownerFile); err != nil; _, err = os.Stat(h.ownerFile) {
		retry.Sleep(ctx, 200*time.Millisecond)
		if ctx.Err() != nil {
			return nil
		}
	}
	m, err := h.newMesh(nc)
	if err != nil {
		return err
	}
	m.Handle(h.withShortWaits(h.ordered(workload.Late))...)
	return engine.Of(m).Run(ctx)
}

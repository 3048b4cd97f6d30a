//go:build unix

package main

import (
	"context"
	"errors"
	"time"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
)

// stalledSubscriptions returns subscriptions whose handlers hang. They get events only at the end of the drill.
func stalledSubscriptions() []mesh.Subscription {
	hang := func(_ context.Context, d mesh.Delivery[[]byte]) error {
		<-d.Stopping()
		return mesh.Permanent(errors.New("the drill is over"))
	}
	slot := mesh.Handle(mesh.RawRoute(workload.StallSlot, workload.EventType), hang)
	slot.Limit = mesh.Limit{Concurrency: 1}
	slot.Timeout = time.Second
	hung := mesh.Handle(mesh.RawRoute(workload.StallHung, workload.EventType), hang)
	hung.Timeout = 10 * time.Minute
	return []mesh.Subscription{slot, hung, mesh.Handle(mesh.RawRoute(workload.StallPaused, workload.EventType), hang)}
}

//go:build unix

package main

import (
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
)

// ordered returns a subscription that keeps the order of each aggregate.
func (h *handler) ordered(consumer string) mesh.Subscription {
	return mesh.Handle(mesh.RawRoute(consumer, workload.EventType), h.handle)
}

//go:build unix

package main

import (
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// once returns the subscription whose effects happen exactly once.
func (h *handler) once() mesh.Subscription {
	return outbox.OnceRawSQL(h.db, workload.Once, workload.EventType, h.handleOnce)
}

//go:build release_this

package main

import (
	"context"

	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

func setOrder(s *mesh.Subscription, ordered bool) { s.Unordered = !ordered }

func waitStarted(ctx context.Context, m *mesh.Mesh) error {
	return service.HandlersOf(m).WaitStarted(ctx)
}

//go:build release_0.8

package main

import (
	"context"

	"jetmesh/mesh"
)

func setOrder(s *mesh.Subscription, ordered bool) { s.Ordered = ordered }

func waitStarted(ctx context.Context, m *mesh.Mesh) error { return m.WaitStarted(ctx) }

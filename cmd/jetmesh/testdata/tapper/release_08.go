//go:build release_0.8

package main

import "jetmesh/mesh"

func setOrder(s *mesh.Subscription, ordered bool) { s.Ordered = ordered }

//go:build release_this

package main

import "jetmesh/mesh"

func setOrder(s *mesh.Subscription, ordered bool) { s.Unordered = !ordered }

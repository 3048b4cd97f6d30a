//go:build release_0.8

package main

import (
	"jetmesh/mesh"
	"jetmesh/saga"
)

var defaults = mesh.Defaults{Release: "0.8", Tenant: "tenant"}

func described(w saga.Work[*sale]) saga.Work[*sale] { return w }

func inOrder(s mesh.Subscription) mesh.Subscription {
	s.Ordered = true
	return s
}

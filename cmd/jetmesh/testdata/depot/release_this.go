//go:build release_this

package main

import (
	"jetmesh/mesh"
	"jetmesh/saga"
)

var defaults = mesh.Defaults{Tenant: "tenant"}

func described(w saga.Work[*sale]) saga.Work[*sale] {
	w.Request = item{w.ID}
	return w
}

func inOrder(s mesh.Subscription) mesh.Subscription { return s }

//go:build release_this

package main

import "jetmesh/mesh"

var defaults = mesh.Defaults{Tenant: "tenant"}

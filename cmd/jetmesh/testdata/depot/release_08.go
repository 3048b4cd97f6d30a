//go:build release_0.8

package main

import "jetmesh/mesh"

var defaults = mesh.Defaults{Release: "0.8", Tenant: "tenant"}

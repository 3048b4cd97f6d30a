//go:build unix

package main

import (
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
)

// A setup is how a service's program is configured.
type setup struct {
	defaults mesh.Defaults
	poolSize int32
	attempts int // that apply to its subscriptions
}

var (
	// recommended is the setup of the guide, with pgx's default pool on a small machine. Its subscriptions set nothing
	// that the defaults set.
	recommended = setup{defaults: mesh.Defaults{Tenant: "tenant"}, poolSize: 4, attempts: 10}
	// explicit is a program that sets its limits itself.
	explicit = setup{poolSize: 16, attempts: workload.MaxRetries}
)

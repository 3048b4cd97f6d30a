//go:build unix

package main

import (
	"fmt"
	"math/rand/v2"
	"os"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
)

// tenantHeader gives most events to one tenant, so that each outage leaves a flood. An aggregate's events differ in it.
func tenantHeader() map[string]string {
	switch n := rand.IntN(20); {
	case n == 0:
		return nil
	case n < 6:
		return map[string]string{"tenant": fmt.Sprint("quiet-", n)}
	}
	return map[string]string{"tenant": "busy"}
}

func fairIfDrawn(consumer string, s mesh.Subscription) mesh.Subscription {
	if workload.IsFair(os.Getenv(workload.SeedVariable), consumer) {
		s.FairBy = "tenant"
	}
	return s
}

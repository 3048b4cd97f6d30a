//go:build unix

package main

import (
	"fmt"
	"hash/crc32"
	"os"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
)

// tenantHeader gives most events to one tenant, so that each outage leaves a flood. An aggregate's events differ in it.
// An action keeps its tenant when it is repeated, or the repeat would be another tenant's action.
func tenantHeader(idempotencyKey string) map[string]string {
	switch n := crc32.ChecksumIEEE([]byte(idempotencyKey)) % 20; {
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

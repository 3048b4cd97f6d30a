//go:build full

package main

import (
	"regexp"
	"testing"

	"github.com/nats-io/jwt/v2"

	"jetmesh/mesh"
)

func TestApplyCreatesNothingWithoutRoomAndNamesASizeThatFits(t *testing.T) {
	t.Parallel()
	strict := diskLimit(1 << 30)
	strict.MaxBytesRequired = true
	strict.DiskMaxStreamBytes = 300 << 20
	for name, tiers := range map[string]jwt.JetStreamTieredLimits{
		"no tiers":       {"": diskLimit(1 << 30)},
		"tiers":          {"R1": diskLimit(1 << 30), "R3": diskLimit(10 << 30)},
		"required sizes": {"R1": strict},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOperated(t, 1, longLogins, tiers)
			refusal := c.expect(t, exitFailure, "has room for 1073741824", "topology", "apply")
			if n := len(must(c.mesh(t, mesh.RoleAdmin, mesh.Config{}).Streams(t.Context()))(t)); n != 0 {
				t.Fatalf("got %d streams after the refusal, want none", n)
			}
			total := regexp.MustCompile(`--total-bytes \d+`).FindString(refusal)[len("--total-bytes "):]
			c.expect(t, exitOK, "created MESH_HOOKS created MESH_WEBHOOK_FAILURES", "topology", "apply", "--total-bytes", total, "--webhook-queues")
			c.expect(t, exitOK, "exists MESH_HOOKS exists MESH_WEBHOOK_FAILURES", "topology", "apply", "--total-bytes", total)
			c.expect(t, exitOK, "stored of the account's 1", "doctor", "--database-url=", "-o", "json")
			if name == "tiers" {
				c.carriesEvents(t)
			}
		})
	}
}

func TestMeshWorksInAnAccountWithOnlyAnR3Tier(t *testing.T) {
	t.Parallel()
	c := startOperated(t, 3, longLogins, jwt.JetStreamTieredLimits{"R3": diskLimit(1 << 30)})
	c.expect(t, exitFailure, "has no tier R1", "topology", "apply", "--replicas=1")
	c.expect(t, exitOK, "created MESH_EVENTS", "topology", "apply", "--total-bytes=1073741824")
	c.carriesEvents(t)
}

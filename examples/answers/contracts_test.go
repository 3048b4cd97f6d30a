package answers

import (
	"testing"

	"jetmesh/mesh"
	"jetmesh/mesh/contracttest"
)

func TestContracts(t *testing.T) {
	contracttest.Check(t, "contracts.json", contracttest.Service{
		Name:    "shop",
		Writes:  []contracttest.Writer{OrderPlaced},
		Handles: []mesh.Subscription{Reward(nil), Ship(nil)},
	})
}

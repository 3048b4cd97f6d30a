package answers

import (
	"testing"

	"jetmesh/mesh"
	"jetmesh/mesh/contracttest"
	"jetmesh/outbox"
)

func TestContracts(t *testing.T) {
	contracttest.Check(t, "contracts.json", contracttest.Service{
		Name:    "shop",
		Writes:  []contracttest.Writer{OrderPlaced},
		Handles: []mesh.Subscription{Reward(outbox.New(nil)), Ship(outbox.New(nil))},
	})
}

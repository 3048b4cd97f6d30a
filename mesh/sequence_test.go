package mesh_test

import (
	"math"
	"testing"

	"jetmesh/mesh"
)

// A writer checks the size before the row has its number, and the relay checks it afterwards.
func TestSequenceDoesNotCountAgainstTheSizeLimit(t *testing.T) {
	t.Parallel()
	e := mesh.Event{Consumer: "orders", Type: ordered, Payload: make([]byte, 1000)}
	limit := e.NeededMaxPayload()
	e.Sequence = math.MaxInt64
	if err := e.CheckSize(limit); err != nil {
		t.Error(err)
	}
}

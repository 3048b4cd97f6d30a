package cli

import (
	"context"
	"path/filepath"
	"testing"

	"jetmesh/mesh"
	"jetmesh/mesh/contracttest"
)

func TestFileOfContracttestIsCheckedAgainstRunningReaders(t *testing.T) {
	t.Setenv("CI", "") // or Check would not write the file
	type read struct{ Cents int }
	type written struct{ Amount int }
	o := operated(t)
	o.Handle(mesh.Handle(mesh.Topic[read]{Type: "order.placed"}.For("loyalty"), func(context.Context, mesh.Delivery[read]) error { return nil }))
	path := filepath.Join(t.TempDir(), "contracts.json")
	contracttest.Check(t, path, contracttest.Service{Name: "shop", Writes: []contracttest.Writer{contracttest.Written[written]("loyalty", "order.placed")}})
	o.await(`loyalty reads "Cents" (integer), which would no longer be written`, "contracts check "+path)
	o.expect(exitFailure, "Breaks:", "would break a reader", "contracts check", path)
}

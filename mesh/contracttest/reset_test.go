package contracttest_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/mesh/contracttest"
	"jetmesh/outbox"
)

func TestFileTellsOfOnResetAndMayLackIt(t *testing.T) {
	path, box := filepath.Join(t.TempDir(), "contracts.json"), outbox.New(nil)
	route := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}.Subscriber("loyalty", mesh.FromOldest)
	s := contracttest.Service{Name: "points", Handles: []mesh.Subscription{
		outbox.Handle(box, route, func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil }),
	}}
	t.Setenv("JETMESH_CONTRACTS", "")
	t.Setenv("CI", "")
	contracttest.Check(t, path, s)
	s.Handles = append(s.Handles, outbox.OnReset(box, "loyalty", func(context.Context, pgx.Tx) error { return nil }))
	expectOutOfDate(t, path, s)
	if file, err := os.ReadFile(path); err != nil || !strings.Contains(string(file), `"reset": true`) {
		t.Errorf("got %s and error %v, want a reader with a reset", file, err)
	}
}

package contracttest_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
	"jetmesh/mesh/contracttest"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func TestEveryKindOfHandlerIsInTheFile(t *testing.T) {
	var (
		db      *pgxpool.Pool
		placed  = mesh.Topic[order]{Type: "order.placed"}
		collect = flow.Request[order, smaller]{Consumer: "payments", Type: "payment.collect"}
		refund  = flow.Undo[order]{Consumer: "payments", Type: "payment.refund"}
		binary  = mesh.Topic[order]{Type: "order.packed", Codec: mesh.NewCodec("application/x-order",
			func(*order) ([]byte, error) { return nil, nil }, func([]byte, *order) error { return nil })}
		inTx   = func(context.Context, pgx.Tx, mesh.Delivery[order]) error { return nil }
		handle = func(context.Context, mesh.Delivery[order]) error { return nil }
	)
	checkout := flow.Definition[order]{Name: "checkout", Steps: []flow.Step[order]{
		flow.Ask(collect, func(o order) order { return o }).Undo(refund).Apply(func(*order, smaller) {}),
		flow.Await[order](placed).Apply(func(*order, order) {}),
		flow.Await[order](mesh.Topic[order]{Type: "order.seen"}),
	}}
	f, err := shape.ParseFile(content(t, commit(t, contracttest.Service{Name: "shop", Writes: []contracttest.Writer{binary}, Handles: []mesh.Subscription{
		outbox.Subscribe(db, "loyalty", placed, mesh.FromNow, inTx),
		mesh.Tap("stats", mesh.On("loyalty", "order.placed", handle)),
		mesh.Handle(binary.For("packing"), handle),
		mesh.Handle(mesh.RawRoute("archive", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }),
		flow.New(outbox.New(db), checkout).Subscription(),
		flow.Handle(outbox.New(db), collect, func(context.Context, pgx.Tx, mesh.Delivery[order]) (smaller, error) { return smaller{}, nil }),
	}})))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, w := range f.Writers {
		got = append(got, fmt.Sprintf("writes %s for %q, reply %t: %d%s", w.Type, w.Consumer, w.Reply, len(w.Shape.Fields()), w.Unknown))
	}
	for _, r := range f.Readers {
		got = append(got, fmt.Sprintf("%s reads %s, reply %t: %d%s", r.Subscription, r.Type, r.Reply, len(r.Shape.Fields()), r.Unknown))
	}
	want := []string{
		`writes order.packed for "", reply false: 0` + shape.Codec,
		`writes payment.collect for "payments", reply false: 2`,
		`writes payment.collect for "payments", reply true: 1`,
		`writes payment.refund for "payments", reply false: 2`,
		"archive reads " + shape.AnyType + ", reply false: 0" + shape.Raw,
		"packing reads order.packed, reply false: 0" + shape.Codec,
		"flow-checkout reads order.placed, reply false: 2",
		"loyalty reads order.placed, reply false: 2",
		"stats reads order.placed, reply false: 2",
		"flow-checkout reads order.seen, reply false: 0",
		"flow-checkout reads payment.collect, reply true: 1",
		"payments reads payment.collect, reply false: 2",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestFileWithoutTheStepsOfFlowsPassesInCI(t *testing.T) {
	nap := flow.New(outbox.New(nil), flow.Definition[order]{Name: "nap", Steps: []flow.Step[order]{flow.Sleep[order](time.Hour)}})
	service := publishes[order]()
	service.Handles = []mesh.Subscription{nap.Subscription()}
	path := commit(t, service)
	f, err := shape.ParseFile(content(t, path))
	if err != nil || f.Flows[0].Steps == nil {
		t.Fatalf("got %+v, %v, want a flow with its steps", f, err)
	}
	if err := os.WriteFile(path, f.AsOfRelease04().Encode(), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CI", "true")
	contracttest.Check(t, path, service)
}

package contracttest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/fataltest"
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
		outbox.Handle(outbox.New(db), placed.Subscriber("loyalty", mesh.FromNow), inTx),
		mesh.Tap("stats", mesh.Handle(mesh.Route[order]{Consumer: "loyalty", Type: "order.placed"}, handle)),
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

func TestFileWithoutTheStepsOfFlowsIsOnlyOutOfDate(t *testing.T) {
	nap := flow.New(outbox.New(nil), flow.Definition[order]{Name: "nap", Steps: []flow.Step[order]{flow.Sleep[order](time.Hour)}})
	service := publishes[order]()
	service.Handles = []mesh.Subscription{nap.Subscription()}
	path := commit(t, service)
	f, err := shape.ParseFile(content(t, path))
	if err != nil || f.Flows[0].Steps == nil {
		t.Fatalf("got %+v, %v, want a flow with its steps", f, err)
	}
	f.Flows[0].Steps = nil
	if err := os.WriteFile(path, f.Encode(), 0o644); err != nil {
		t.Fatal(err)
	}
	expectOutOfDate(t, path, service)
}

// expectOutOfDate checks that the file conflicts with nothing in the service, and that only CI refuses it.
func expectOutOfDate(t *testing.T, path string, s contracttest.Service) {
	t.Helper()
	catch := &fataltest.T{TB: t}
	t.Setenv("CI", "true")
	catch.Fails("out of date", func() { contracttest.Check(catch, path, s) })
	t.Setenv("CI", "")
	contracttest.Check(t, path, s)
	t.Setenv("CI", "true")
	contracttest.Check(t, path, s)
}

// stores returns a service whose flow has the data S.
func stores[S any](def flow.Definition[S]) contracttest.Service {
	def.Name = "nap"
	def.Steps = []flow.Step[S]{flow.Sleep[S](time.Hour)}
	return contracttest.Service{Name: "shop", Writes: publishes[order]().Writes, Handles: []mesh.Subscription{flow.New(outbox.New(nil), def).Subscription()}}
}

func TestChangedDataOfAFlowNeedsANewVersion(t *testing.T) {
	upgrade := func(int, json.RawMessage) (renamed, error) { return renamed{}, nil }
	convert := func(json.RawMessage) (renamed, error) { return renamed{}, nil }
	unversioned, first := stores(flow.Definition[order]{}), stores(flow.Definition[order]{Version: 1})
	for want, c := range map[string][2]contracttest.Service{
		"set the definition's Version to 1":     {unversioned, stores(flow.Definition[renamed]{})},
		"set the definition's Version to 2":     {first, stores(flow.Definition[renamed]{Version: 1, Upgrade: upgrade})},
		"the definition's Convert handles this": {unversioned, stores(flow.Definition[renamed]{Convert: convert})},
		"unless the definition has an Upgrade":  {unversioned, first},
		"its Version would fall from 1 to 0":    {first, unversioned},
		`which is written as number`:            {stores(flow.Definition[retyped]{}), unversioned},
	} {
		catch := &fataltest.T{TB: t}
		path := commit(t, c[0])
		catch.Fails(want, func() { contracttest.Check(catch, path, c[1]) })
	}
	path := commit(t, unversioned)
	contracttest.Check(t, path, stores(flow.Definition[renamed]{Version: 1, Upgrade: upgrade}))
	if got := string(content(t, path)); !strings.Contains(got, `"dataVersion": 1`) {
		t.Errorf("the file lacks the new version:\n%s", got)
	}
}

// awaits returns a service whose flow awaits an event that only its Late may decode.
func awaits[T any](hasLate bool) contracttest.Service {
	r := flow.New(outbox.New(nil), flow.Definition[order]{Name: "pay", Steps: []flow.Step[order]{flow.Await[order](mesh.Topic[T]{Type: "paid"})}})
	if hasLate {
		r.Late = func(context.Context, pgx.Tx, flow.Flow[order], flow.Late) error { return nil }
	}
	return contracttest.Service{Name: "shop", Handles: []mesh.Subscription{r.Subscription()}}
}

// A logged keeps what a test logs.
type logged struct {
	testing.TB
	text string
}

func (l *logged) Log(args ...any) { l.text += fmt.Sprintln(args...) }

func TestRenameThatOnlyLateMayReadWarns(t *testing.T) {
	for _, hasLate := range []bool{true, false} {
		log := &logged{TB: t}
		contracttest.Check(log, commit(t, awaits[order](hasLate)), awaits[renamed](hasLate))
		if warns := strings.Contains(log.text, `reads "amount" (integer), which is not written, if its Late decodes`); warns != hasLate {
			t.Errorf("with Late: %t; got the log %q", hasLate, log.text)
		}
	}
}

func TestFileWithoutWhatLateReadsIsOnlyOutOfDate(t *testing.T) {
	path := commit(t, awaits[order](false))
	expectOutOfDate(t, path, awaits[order](true))
}

func TestSecondStepOfATypeAsksForBothNames(t *testing.T) {
	runs := func(steps ...flow.Step[order]) contracttest.Service {
		r := flow.New(outbox.New(nil), flow.Definition[order]{Name: "pay", Steps: steps})
		return contracttest.Service{Name: "shop", Handles: []mesh.Subscription{r.Subscription()}}
	}
	paid, nap := flow.Await[order](mesh.Topic[order]{Type: "paid"}), flow.Sleep[order](time.Hour)
	for name, c := range map[string]struct {
		before, after contracttest.Service
		warns         bool
	}{
		"one name":        {runs(paid), runs(paid, paid.Named("rest")), true},
		"both names":      {runs(paid), runs(paid.Named("paid"), paid.Named("rest")), false},
		"both are new":    {runs(paid), runs(paid, nap, nap.Named("again")), false},
		"both were there": {runs(paid, paid.Named("rest")), runs(paid, paid.Named("rest"), nap), false},
	} {
		log := &logged{TB: t}
		contracttest.Check(log, commit(t, c.before), c.after)
		if strings.Contains(log.text, "name both") != c.warns || strings.Contains(log.text, `Named("paid")`) != c.warns {
			t.Errorf("%s: got the log %q", name, log.text)
		}
	}
}

//go:build full

package identity_test

import (
	"context"
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

// An operation is a call that must refuse a replaced database.
type operation struct {
	name        string
	refusesCopy bool // it also refuses a copy that nobody has adopted
	call        func() error
}

func errorOf[T any](_ T, err error) error { return err }

// operations returns the calls about one exhausted event, which has the first dead letter.
func operations(ctx context.Context, o operator.Operator, id string) []operation {
	var a operator.Action
	targets := []operator.Target{{ID: id, Generation: operator.AnyGeneration}}
	from, to := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	move := mesh.Move{From: "orders", To: "sales", Consumers: []string{"orders"}}
	top := topics.Operator{DB: o.DB, Mesh: o.Mesh}
	return []operation{
		{"Replay", true, func() error { return errorOf(o.Replay(ctx, id, a)) }},
		{"Skip", true, func() error { return errorOf(o.Skip(ctx, id, a)) }},
		{"Fail", true, func() error { return errorOf(o.Fail(ctx, id, a)) }},
		{"Dispatch", true, func() error { return errorOf(o.Dispatch(ctx, id, a)) }},
		{"ReplayMany", true, func() error { return o.ReplayMany(ctx, targets, a)[0].Err }},
		{"DecideMany", true, func() error { return o.DecideMany(ctx, operator.OpSkip, targets, a)[0].Err }},
		{"Replace", true, func() error { return errorOf(meshtest.Replace(ctx, o, id, operator.Edit{Payload: []byte(`{}`)}, a)) }},
		{"GiveUp", true, func() error { return errorOf(o.GiveUp(ctx, operator.Unwanted{Consumer: "orders"}, a)) }},
		{"Move", true, func() error { return errorOf(o.Move(ctx, move, operator.MoveOptions{NoInbox: true})) }},
		{"Redeliver", false, func() error { return o.Redeliver(ctx, "hook_1", id, a) }},
		{"Refill", false, func() error { return errorOf(o.Refill(ctx, "orders", "orders", from, to, operator.RefillOptions{})) }},
		{"ReplayDead", false, func() error { return errorOf(o.ReplayDead(ctx, 1, a)) }},
		{"SetRetention", false, func() error { return top.SetRetention(ctx, "order.paid", topics.Forever) }},
		{"Unsubscribe", false, func() error { return errorOf(top.Unsubscribe(ctx, "flow-order", "order.paid")) }},
	}
}

var needNoCheck = []string{
	// These change nothing.
	"Adoption", "Choose", "Get", "KeptSince", "List", "Refusals", "RefusalsOf", "RefuseReplaced", "Select", "SelectIDs", "Targets", "TypesOf", "Unrecorded", "WrittenTypes",
	// These act for the whole mesh, not for one database.
	"CancelReset", "DismissPassed", "Rebuild", "Subscribe", "SubscribeInAnyOrder",
	// This is a step of `jetmesh recover`.
	"CopyNotes",
	// This ends the refusals.
	"Adopt",
}

func TestEveryOperationIsListed(t *testing.T) {
	t.Parallel()
	listed := slices.Clone(needNoCheck)
	for _, op := range operations(t.Context(), operator.Operator{}, "") {
		listed = append(listed, op.name)
	}
	for _, kind := range []reflect.Type{reflect.TypeFor[*operator.Operator](), reflect.TypeFor[*topics.Operator]()} {
		for method := range kind.Methods() {
			if !slices.Contains(listed, method.Name) {
				t.Errorf("%s.%s: add it to operations, or to needNoCheck", kind.Elem(), method.Name)
			}
		}
	}
}

// copiedOutbox returns the operators of an outbox with an exhausted event, and of its copy.
func copiedOutbox(t *testing.T) (original, copied operator.Operator, id string) {
	env := meshtest.New(t)
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	_, stopHandlers := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("broken"))
	}))
	id = env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusFailed).ID
	stopHandlers()
	stopRelay()
	m := env.NewMesh()
	if err := hookqueue.Of(m).Register(t.Context(), "hook_1", []string{"orders"}); err != nil {
		t.Fatal(err)
	}
	if _, err := (topics.Operator{Mesh: m}).Subscribe(t.Context(), "flow-order", "order.paid", mesh.FromNow); err != nil {
		t.Fatal(err)
	}
	copied = operator.Operator{DB: env.Copy().Pool, Mesh: m}
	return operator.Operator{DB: env.Pool, Mesh: m}, copied, id
}

func TestEveryOperationRefusesAReplacedDatabase(t *testing.T) {
	t.Parallel()
	original, copied, id := copiedOutbox(t)
	meshtest.Await(t, "the adoption, which needs the relay's last pull to end", func() bool {
		adoption, err := copied.Adoption(t.Context())
		return err == nil && copied.Adopt(t.Context(), adoption) == nil
	})
	for _, op := range operations(t.Context(), original, id) {
		if err := op.call(); !errors.Is(err, operator.ErrReplaced) {
			t.Errorf("%s: got %v, want ErrReplaced", op.name, err)
		}
	}
}

func TestDecisionsRefuseAnUnadoptedCopy(t *testing.T) {
	t.Parallel()
	_, copied, id := copiedOutbox(t)
	for _, op := range operations(t.Context(), copied, id) {
		err := op.call()
		if op.refusesCopy && (err == nil || !strings.Contains(err.Error(), "this database is a copy")) {
			t.Errorf("%s: got %v, want a refusal of the copy", op.name, err)
		}
		if !op.refusesCopy && err != nil {
			t.Errorf("%s: %v", op.name, err)
		}
	}
}

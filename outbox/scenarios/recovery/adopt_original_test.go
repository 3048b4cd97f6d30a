//go:build full

package recovery

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// requireReplaced runs a relay, which must refuse its database.
func requireReplaced(t *testing.T, env *meshtest.Env) {
	t.Helper()
	relay, err := outbox.NewRelay(env.Pool, env.NewMesh(), outbox.RelayConfig{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	stop := env.Run("relay", func(ctx context.Context) error {
		ended <- relay.Run(ctx)
		return nil
	})
	meshtest.Await(t, "the relay to work or end", func() bool { return len(ended) > 0 || relay.Stats().Active })
	stop()
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "has replaced this database") {
		t.Fatalf("the relay returns %v, want a refusal of the replaced database", err)
	}
}

func TestRelayRefusesAReplacedOriginal(t *testing.T) {
	t.Parallel()
	for name, relayFirst := range map[string]bool{"the copy keeps the id": false, "the copy has its own id": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			original := meshtest.New(t)
			m := original.NewMesh()
			fixture.StartRelay(t, original)()
			copied := original.Copy()
			if relayFirst {
				fixture.StartRelay(t, copied)()
			}
			fixture.Adopt(t, fixture.Operator(copied, m))
			requireReplaced(t, original)
			fixture.StartRelay(t, copied)()

			t.Log("going back")
			op := fixture.Operator(original, m)
			meshtest.Await(t, "the copy's last pull to end", func() bool {
				_, err := op.Adoption(t.Context())
				return err == nil
			})
			if a := fixture.Adopt(t, op); !a.Kept {
				t.Errorf("adoption %+v; want the original to keep its id", a)
			}
			requireReplaced(t, copied)
			fixture.StartRelay(t, original)

			if _, err := operator.DefaultSchema.Detach(t.Context(), copied.Pool); err != nil {
				t.Fatal(err)
			}
			fixture.StartRelay(t, copied)
		})
	}
}

func TestOperatorRefusesAReplacedOriginal(t *testing.T) {
	t.Parallel()
	original, ctx := meshtest.New(t), t.Context()
	stopRelay := fixture.StartRelay(t, original)
	fail := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("broken"))
	})
	tap := mesh.Tap("search", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	_, stopHandlers := original.Handle(fail, tap)
	id := original.AwaitStatus(original.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusFailed).ID
	stopHandlers()
	stopRelay()
	m := original.NewMesh()
	live := fixture.Operator(original.Copy(), m)
	fixture.Adopt(t, live)
	op := fixture.Operator(original, m)
	dead, err := m.JetStream().Stream(ctx, m.Names.DeadStream())
	if err != nil {
		t.Fatal(err)
	}

	refused := func(name string, err error) {
		t.Helper()
		if !operator.Refused(err) || !strings.Contains(err.Error(), "has replaced this database") {
			t.Errorf("%s: got %v, want a final refusal of the replaced database", name, err)
		}
	}
	from, to := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	_, err = op.ReplayDead(ctx, dead.CachedInfo().State.LastSeq, operator.Action{})
	refused("ReplayDead", err)
	_, err = op.Skip(ctx, id, operator.Action{})
	refused("Skip", err)
	refused("ReplayMany", op.ReplayMany(ctx, []operator.Target{{ID: id, Generation: operator.AnyGeneration}}, operator.Action{})[0].Err)
	_, err = meshtest.Replace(ctx, op, id, operator.Edit{Payload: []byte(`{}`)}, operator.Action{})
	refused("Replace", err)
	refused("Redeliver", op.Redeliver(ctx, "search", id, operator.Action{}))
	_, err = op.Refill(ctx, "search", "orders", from, to, operator.RefillOptions{})
	refused("Refill", err)
	_, err = live.Refill(ctx, "orders", "orders", from, to, operator.RefillOptions{ForgetNotes: true, Inbox: operator.Database{DB: op.DB}})
	refused("Refill its inbox", err)
	_, err = op.GiveUp(ctx, operator.Unwanted{Consumer: "orders"}, operator.Action{})
	refused("GiveUp", err)

	if _, err := live.Skip(ctx, id, operator.Action{}); err != nil {
		t.Errorf("the copy cannot skip the event: %v", err)
	}
}

func TestUnadoptedCopyDecidesNothingForItsOriginal(t *testing.T) {
	t.Parallel()
	original, ctx := meshtest.New(t), t.Context()
	fixture.Own(t, original, "orders")
	stop := fixture.StartRelay(t, original)
	id := original.Write(meshtest.Event("orders"))[0].Row.ID
	original.AwaitStatus(id, outbox.StatusDispatching)
	stop()
	op := fixture.Operator(original.Copy(), original.NewMesh())

	_, skip := op.Skip(ctx, id, operator.Action{})
	_, giveUp := op.GiveUp(ctx, operator.Unwanted{Consumer: "orders"}, operator.Action{})
	for name, err := range map[string]error{"skip": skip, "give up": giveUp} {
		if err == nil || !strings.Contains(err.Error(), "jetmesh outbox detach") {
			t.Errorf("%s: got %v, want a refusal that names the remedy", name, err)
		}
	}
	if !errors.As(skip, new(*operator.StateError)) {
		t.Errorf("got %v, want a StateError", skip)
	}
	if got := fixture.Records(t, op.Mesh); len(got) > 0 {
		t.Errorf("the original's event has the records %v", got)
	}
}

// A test's database is the copy of a template. Its first relay takes the lease before it gives the outbox an id.
func TestCopyOfATemplateIsNoOriginalsAfterItsFirstLease(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t).Copy()
	fixture.Own(t, env, "orders")
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	exec(t, env, `update mesh.meta set lease_epoch = 1`)

	if _, err := fixture.Operator(env, env.NewMesh()).Skip(t.Context(), id, operator.Action{}); err != nil {
		t.Error(err)
	}
	sources, err := operator.DefaultSchema.Sources(t.Context(), env.Pool)
	if err != nil || len(sources.Original) > 0 {
		t.Errorf("got %+v, %v; want no original", sources, err)
	}
}

//go:build full

package cli

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestSubsCommands(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t) // no relay sends its messages, so an ordered subscriber would return them
	server, nc := natstest.Start(t)
	env := meshtest.On(t, nil, nc)
	o := clitest.Operator{T: t, Path: clitest.Program(t), Env: []string{"JETMESH_NATS_URL=" + server.URL()}}
	o.Expect(exitOK, "NAME", "", "subs", "ls")
	o.Expect(exitOK, "[]", "", "subs", "ls", "-o", "json")

	m, stop := env.Handle(
		mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }),
		mesh.Handle(mesh.RawRoute("hooks", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return errors.New("no") }),
	)
	publish := func(consumer string) {
		t.Helper()
		ev := meshtest.Event(consumer)
		ev.ID = uuid.NewString()
		ev.Source = uuid.NewString()
		if _, err := m.JetStream().PublishMsg(t.Context(), ev.Message(m.Names.EventSubject(consumer, ev.Type), "")); err != nil {
			t.Fatal(err)
		}
	}
	meshtest.Await(t, "the durables", func() bool {
		list, err := engine.Of(m).Registry.Subscriptions(t.Context())
		return err == nil && len(list) == 2 && list[0].Durable != nil && list[1].Durable != nil
	})
	publish("orders")
	publish("hooks")
	meshtest.Await(t, "orders to settle and hooks to fail", func() bool {
		s, err := engine.Of(m).Registry.Subscription(t.Context(), "orders")
		hooks, hooksErr := engine.Of(m).Registry.Subscription(t.Context(), "hooks")
		return errors.Join(err, hooksErr) == nil && s.Durable.AckFloor == 1 && s.Durable.Waiting > 0 && hooks.Durable.AckPending == 1
	})

	table := strings.Join(strings.Fields(o.Expect(exitOK, "", "", "subs", "ls")), " ")
	for _, line := range []string{"NAME KIND CONSUMERS LAG ACK PENDING FLOOR STATE", "hooks owner hooks 1 1 0 ", "orders owner orders 0 0 1 consumed"} {
		if !strings.Contains(table, line) {
			t.Errorf("table %q lacks %q", table, line)
		}
	}
	if s := o.State("hooks"); s.Kind != meshtype.KindOwner || s.Durable == nil || s.Durable.Name != "own_hooks" || s.Durable.AckPending != 1 || s.Floor == nil {
		t.Errorf("want the durable own_hooks, 1 unacked message and a checkpoint, got %+v", s)
	}
	o.Expect(exitOK, "answered    up to message 1", "", "subs", "show", "orders")
	if _, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "hooks", time.Now().Add(time.Hour), ""); err != nil {
		t.Fatal(err)
	}
	o.Expect(exitOK, "paused until ", "", "subs", "ls")
	if _, err := engine.Of(m).Registry.ResumeSubscription(t.Context(), "hooks"); err != nil {
		t.Fatal(err)
	}
	o.Expect(operate.ExitNotFound, "", "no such subscription: \"nobody\" (not_found)", "subs", "show", "nobody")
	o.Expect(exitUsage, "", "-o must be table, terminal or json", "subs", "ls", "-o", "xml")
	o.Expect(exitUsage, "", "accepts 1 arg", "subs", "show")

	inUse := "being consumed: stop its processes, or force it (orders)"
	o.Expect(operate.ExitConflict, "", inUse, "subs", "rename", "orders", "sales")
	o.Expect(operate.ExitConflict, "", inUse, "subs", "filter", "orders", "--subscribers", "stock")
	o.Expect(operate.ExitConflict, "", inUse, "subs", "rm", "orders", "--yes")
	stop()

	// Stock's first event is older than all that orders took since.
	publish("stock")
	o.Expect(exitUsage, "", "Give --subscribers", "subs", "filter", "orders")
	o.Expect(exitUsage, "", "consumer must be", "subs", "filter", "orders", "--subscribers", "a.b")
	o.Expect(exitOK, "subscription orders takes stock, orders; 0 handled messages", "", "subs", "filter", "orders", "--subscribers", "stock,orders")
	if s := o.State("orders"); strings.Join(s.Consumers, " ") != "orders stock" || s.Durable.Pending != 1 {
		t.Errorf("want the consumers orders and stock with 1 pending message, got %+v", s)
	}
	o.Expect(exitOK, "subscription orders is now sales", "", "subs", "rename", "orders", "sales")
	o.Expect(exitFailure, "", "there is a subscription sales already", "subs", "rename", "hooks", "sales")
	o.Expect(exitOK, "renamed to sales", "", "subs", "ls")
	o.Expect(exitOK, "former name  orders", "", "subs", "show", "sales")
	if s := o.State("sales"); s.Floor.Seq != 1 || s.Durable == nil || s.Durable.Name != "own_sales" {
		t.Errorf("want the durable own_sales with its checkpoint at 1, got %+v", s)
	}

	o.Expect(exitUsage, "", "give --yes", "subs", "rm", "sales")
	if code, _, errs := o.Run("n\n", "subs", "rm", "sales"); code != exitFailure || !strings.Contains(errs, "which has 1 waiting message? [y/N]") {
		t.Errorf("code %d, stderr %q", code, errs)
	}
	if o.State("sales").Durable == nil {
		t.Error("removed without a yes")
	}
	if code, out, errs := o.Run("y\n", "subs", "rm", "sales"); code != exitOK || !strings.Contains(out, "sales was removed") {
		t.Errorf("code %d, stdout %q, stderr %q", code, out, errs)
	}
	if s := o.State("sales"); s.Durable != nil || s.Floor.Seq != 1 {
		t.Errorf("want no durable, and the checkpoint still at 1, got %+v", s)
	}
	o.Expect(exitOK, "subscription sales was removed, and with it 0 failure records and 0 dead letters", "also handled and skipped ones", "subs", "rm", "sales", "--yes", "--forget")
	o.Expect(operate.ExitNotFound, "", "no such subscription", "subs", "rm", "sales", "--yes")
	o.Expect(exitOK, "removed", "", "subs", "rm", "orders", "--yes") // the old name

	o.Env = []string{"JETMESH_NATS_URL="}
	o.Expect(exitUsage, "", "JETMESH_NATS_URL", "subs", "rm", "orders")
}

func TestSubsResendGivesATapThePast(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	server, nc := natstest.Start(t)
	pool := pgtest.Pool(t, meshtest.Migrate)
	env := meshtest.On(t, pool, nc)
	o := clitest.Operator{T: t, Path: clitest.Program(t), Env: []string{"JETMESH_NATS_URL=" + server.URL(), "JETMESH_DATABASE_URL=" + pool.Config().ConnString()}}
	env.Relay(outbox.RelayConfig{})
	var owner, tap atomic.Int64
	count := func(n *atomic.Int64) mesh.Handler {
		return func(context.Context, mesh.Delivery[[]byte]) error { n.Add(1); return nil }
	}
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), count(&owner)))
	for range 3 {
		env.Write(meshtest.Event("orders"))
	}
	env.AwaitCount(outbox.StatusDispatched, 3)
	must(env.Pool.Exec(t.Context(), `update mesh.outbox set published_at = published_at - interval '1 minute'`))(t) // beyond the allowance for clocks
	hooks := mesh.Tap("hooks", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), count(&tap)))
	hooks.Start.New = true
	m, _ := env.Handle(hooks)
	if err := engine.Of(m).WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}

	const from = "1h"
	o.Expect(exitUsage, "", "Give --subscriber and --from", "subs", "resend", "hooks")
	o.Expect(exitUsage, "", "RFC 3339", "subs", "resend", "hooks", "--subscriber", "orders", "--from", "yesterday")
	o.Expect(exitFailure, "", "takes the events of hooks-on-orders, not of stock", "subs", "resend", "hooks", "--subscriber", "stock", "--from", from)
	if out := o.Expect(exitFailure, "", "add --owner", "subs", "resend", "orders", "--subscriber", "orders", "--from", from); out != "" {
		t.Errorf("a refused command printed %q", out)
	}
	o.Expect(exitFailure, "", "the span is empty", "subs", "resend", "hooks", "--subscriber", "orders", "--from", from, "--to", "2h")
	o.Expect(exitOK, "3 events sent to hooks, 0 were already there, 0 no longer have", "", "subs", "resend", "hooks", "--subscriber", "orders", "--from", from)
	env.AwaitCount(outbox.StatusDispatched, 6)
	if tap.Load() != 3 || owner.Load() != 3 {
		t.Errorf("the tap handled %d events and the owner %d, want 3 each", tap.Load(), owner.Load())
	}
	o.Expect(exitOK, "3 events sent to orders, 0 were already there, 0 no longer have", "", "subs", "resend", "orders", "--subscriber", "orders", "--from", from, "--owner")
	o.Expect(exitOK, "0 events sent to orders, 3 were already there, 0 no longer have", "", "subs", "resend", "orders", "--subscriber", "orders", "--from", from, "--owner")
	meshtest.Await(t, "the owner to have them again", func() bool { return owner.Load() == 6 })
}

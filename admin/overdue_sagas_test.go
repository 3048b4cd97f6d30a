//go:build full

package admin_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

// examineMesh returns doctor's findings by check and subject.
func examineMesh(t *testing.T, env *meshtest.Env) map[string]doctor.Finding {
	by := map[string]doctor.Finding{}
	for _, f := range doctor.Run(t.Context(), doctor.Config{Pool: env.Pool.Config(), Conn: env.NC, Timeout: meshtest.Patience}).Findings {
		by[strings.TrimSpace(f.Check+" "+f.Subject)] = f
	}
	return by
}

func TestCommandsThatNobodyExecutesAreReported(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	commands := command.Commands{Mesh: s.admin.Service.Mesh}
	bucket, err := commands.Mesh.JetStream().KeyValue(t.Context(), commands.Mesh.Names.CommandsBucket())
	if err != nil {
		t.Fatal(err)
	}
	enqueue := func(consumer string, age, delay time.Duration) string {
		q, err := commands.Enqueue(t.Context(), command.Command{Consumer: consumer, Type: "refund", AggregateType: "order", AggregateID: "8", Payload: []byte("{}")})
		if err != nil {
			t.Fatal(err)
		}
		c := q.Command
		c.UpdatedAt = c.UpdatedAt.Add(-age)
		c.NotBefore = c.UpdatedAt.Add(delay)
		data, _ := json.Marshal(c)
		if _, err := bucket.Put(t.Context(), c.ID, data); err != nil {
			t.Fatal(err)
		}
		return c.ID
	}
	skip := func(id string) {
		if _, _, err := commands.Skip(t.Context(), id, command.Action{}); err != nil {
			t.Fatal(err)
		}
	}
	overdue := func() []client.Cause {
		causes := answer[client.Overview](t, s.ask("GET", base+"/overview", "")).Causes
		return slices.DeleteFunc(causes, func(c client.Cause) bool { return c.Kind != "commands" })
	}
	enqueue("young", 0, 0)
	enqueue("delayed", time.Hour, 2*time.Hour)
	skip(enqueue("Bank", 3*time.Hour, 0))
	first, second := enqueue("Bank", 2*time.Hour, 0), enqueue("Bank", time.Hour, 0)

	by := examineMesh(t, env)
	if f := by["commands.overdue Bank"]; f.Level != doctor.Warning || !strings.Contains(f.Found, first) || !strings.Contains(f.Advice, "executor") {
		t.Errorf("got %+v, want a warning about command %s", f, first)
	}
	for _, consumer := range []string{"young", "delayed"} {
		if f, found := by["commands.overdue "+consumer]; found {
			t.Errorf("got %+v, want no finding", f)
		}
	}
	var causes []client.Cause
	meshtest.Await(t, "the overview to count both", func() bool {
		causes = overdue()
		return len(causes) == 1 && causes[0].Count == 2 && causes[0].SampleId == first
	})
	if c := causes[0]; c.Consumer != "Bank" || !c.NeedsPerson || !strings.Contains(c.Remedy, "executor") {
		t.Errorf("got %+v, want the consumer Bank, with a remedy", c)
	}

	skip(first)
	skip(second)
	meshtest.Await(t, "the overview to drop them", func() bool { return len(overdue()) == 0 })
	if f, found := examineMesh(t, env)["commands.overdue Bank"]; found {
		t.Errorf("got %+v for skipped commands", f)
	}
}

// A relay without the saga's actions claims it again and again, so it is seldom due for long.
func TestSagaThatNoRelayCanUndoIsReportedBeforeItDies(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	id := env.Shop().Sell(t.Context(), "place-order")
	exec := func(sql string) {
		if _, err := env.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	exec(`update mesh.saga set due_at = now() - interval '11 min'`)
	stranger, err := saga.NewRelay(saga.RelayConfig{Pool: env.Pool, Registry: new(saga.Registry), Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	if f := examineMesh(t, env)["sagas"]; !strings.Contains(f.Found, id) {
		t.Errorf("got %+v, want the id of the due saga", f)
	}
	if stats, err := stranger.RunOnce(t.Context()); err != nil || stats.Failed != 1 {
		t.Fatalf("got %+v, %v; want one failed pass", stats, err)
	}
	if f := examineMesh(t, env)["sagas"]; f.Level != doctor.OK {
		t.Errorf("got %+v, want no warning about a young saga", f)
	}
	exec(`update mesh.saga set created_at = now() - interval '12 min'`)
	if f := examineMesh(t, env)["sagas"]; f.Level != doctor.Warning || !strings.Contains(f.Found, "place-order") || !strings.Contains(f.Advice, "sagas show "+id) {
		t.Fatalf("got %+v, want a warning that names the saga", f)
	}
	s := serve(t, env)
	meshtest.Await(t, "the overview to name it", func() bool {
		return slices.ContainsFunc(answer[client.Overview](t, s.ask("GET", base+"/overview", "")).Causes, func(c client.Cause) bool {
			return c.NeedsPerson && strings.Contains(c.Text, "place-order") && strings.Contains(c.Remedy, "sagas show "+id)
		})
	})
}

func TestUnhandledEventOfADeadSagaIsNoFaultOfTheRelay(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	shop := env.Shop()
	shop.Sell(t.Context(), "place-order")
	shop.Pass(t.Context())
	awaitOld := func(consumer string) {
		meshtest.Await(t, "the event to wait for an owner", func() bool {
			tag, err := env.Pool.Exec(t.Context(), `update mesh.outbox set created_at = now() - interval '1 day' where consumer = $1 and tracked_status = 'pending'`, consumer)
			return err == nil && tag.RowsAffected() == 1
		})
	}
	awaitOld(saga.DefaultDeadConsumer)
	by := examineMesh(t, env)
	for _, check := range []string{"outbox.unpublished", "outbox.unsettled", "outbox.waiting sagas"} {
		if by[check].Level != doctor.OK {
			t.Errorf("got %+v, want %s to be ok", by[check], check)
		}
	}
	meshtest.Await(t, "the overview to explain the event", func() bool {
		return slices.ContainsFunc(answer[client.Overview](t, s.ask("GET", base+"/overview", "")).Causes, func(c client.Cause) bool {
			return c.Consumer == saga.DefaultDeadConsumer && !c.NeedsPerson && strings.Contains(c.Remedy, "skip")
		})
	})

	if _, err := env.Pool.Exec(t.Context(), `select mesh.write('nobody', 'cart.paid', 'cart', '42', '{}')`); err != nil {
		t.Fatal(err)
	}
	awaitOld("nobody")
	by = examineMesh(t, env)
	for _, check := range []string{"outbox.unpublished", "outbox.unsettled"} {
		if by[check].Level != doctor.Error {
			t.Errorf("got %+v, want %s to report another consumer's event", by[check], check)
		}
	}
}

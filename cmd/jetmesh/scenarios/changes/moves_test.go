//go:build full

package changes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

// copyDatabase interrupts the traffic and the relay, as Postgres needs it for a copy.
func copyDatabase(c *clitest.ChangingMesh) (_ *meshtest.Env, url string) {
	c.StopTraffic()
	c.StopRelay()
	c.WriteOne("mail", "order.created", "")
	clone := c.Copy()
	return clone, clone.Pool.Config().ConnString()
}

func TestChangeACloneForTests(t *testing.T) {
	t.Parallel()
	for name, physical := range map[string]bool{"dump": false, "snapshot": true} {
		t.Run(name, func(t *testing.T) {
			c := clitest.NewChangingMesh(t)
			c.Deploy("mail", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
			c.Traffic("mail")
			c.Works("mail")
			c.Number(`insert into mesh.saga (id, name, owner, due_at, trace_id) values (gen_random_uuid(), 'order', 'production', now(), 't') returning 1`)
			c.Schedule("mail")
			clone, url := copyDatabase(c)
			c.StartRelay(c.Env, "")
			c.Traffic("mail")
			if physical {
				_, err := clone.Pool.Exec(t.Context(), `update mesh.meta set home = mesh.home()`)
				c.Check(err)
			} else {
				for _, role := range []string{"relay", "commands", "saga"} {
					c.Jetmesh(exitFailure, "--adopt-copy", "serve", "--roles", role, "--database-url", url)
				}
				events, err := outbox.NewRelay(clone.Pool, c.Admin, outbox.RelayConfig{Logger: c.Log})
				c.Check(err)
				if err := events.Run(t.Context()); !errors.Is(err, outbox.ErrCopy) {
					t.Errorf("the relay of events: %v", err)
				}
				sagas, err := saga.NewRelay(saga.RelayConfig{Pool: clone.Pool, Logger: c.Log})
				c.Check(err)
				if done, err := sagas.RunOnce(t.Context()); !errors.Is(err, outbox.ErrCopy) || !errors.Is(sagas.Run(t.Context()), outbox.ErrCopy) || done.Claimed > 0 {
					t.Errorf("the relay of sagas: %+v, %v", done, err)
				}
			}
			c.Jetmesh(operate.ExitConflict, "may be the original", "outbox", "detach", "--yes")
			c.Jetmesh(exitOK, "1 saga deleted", "outbox", "detach", "--yes", "--database-url", url)
			if clone.Count(outbox.StatusSkipped) == 0 || clone.Count(outbox.StatusPending) != 0 {
				t.Error("the clone still has waiting events")
			}
			if page, err := operator.DefaultSchema.ListScheduled(t.Context(), clone.Pool, operator.ScheduledFilter{}, 0, ""); err != nil || len(page.Items) > 0 {
				t.Errorf("the clone has %d scheduled events: %v", len(page.Items), err)
			}
			c.StartRelay(clone, "") // on production's NATS, by mistake: it must not take production's outcomes
			c.Works("mail")
			c.EachOnce()
		})
	}
}

func TestChangeACopyWithSagasAlone(t *testing.T) {
	t.Parallel()
	type seat struct{ Number int }
	actions := new(saga.Registry)
	saga.MustRegister(actions, saga.Action[saga.Aggregate, seat, int]{
		Code:       "reserve",
		Forward:    func(context.Context, saga.Key, saga.Aggregate, seat) (int, error) { return 0, nil },
		Compensate: func(context.Context, saga.Key, seat, *int) error { return nil },
	})
	pass := func(env *meshtest.Env, want error) {
		t.Helper()
		relay, err := saga.NewRelay(saga.RelayConfig{Pool: env.Pool, Logger: env.Log, Registry: actions})
		if err == nil {
			_, err = relay.RunOnce(t.Context())
		}
		if !errors.Is(err, want) {
			t.Fatalf("the saga relay returns %v, want %v", err, want)
		}
	}
	original := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate)) // made from a template
	pass(original, nil)
	clone := original.Copy()
	pass(clone, outbox.ErrCopy)
	pass(original, nil)
	noNATS := "nats://no URL"
	if code, _, errs := runCommand(t, "outbox", "adopt", "--yes", "--database-url", clone.Pool.Config().ConnString(), "--nats-url", noNATS); code != exitOK {
		t.Fatalf("outbox adopt: exit code %d, want 0: %s", code, errs)
	}
	pass(clone, nil)
	if _, err := original.Pool.Exec(t.Context(), `delete from mesh.meta`); err != nil {
		t.Fatal(err)
	}
	pass(original, nil)
}

func TestChangeToAnotherDatabase(t *testing.T) {
	t.Parallel()
	for name, serveFirst := range map[string]bool{"adopt": false, "serve --adopt-copy": true} {
		t.Run(name, func(t *testing.T) {
			c := clitest.NewChangingMesh(t)
			c.Deploy("mail", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
			c.Traffic("mail")
			c.Failing("mail")
			c.Works("mail")
			c.Env, _ = copyDatabase(c)
			if serveFirst {
				// With a new id, nothing proves that the copy is complete. So its relay distrusts the successes in flight.
				c.Check(c.Pool.QueryRow(t.Context(), `select array_agg(id::text) from mesh.outbox where status in ('dispatching', 'failed')`).Scan(&c.Unsure))
				var out output
				stop := c.Run("serve", func(ctx context.Context) error {
					runHere(ctx, t, c.AsOperator([]string{"serve", "--roles", "saga", "--adopt-copy"}), &out, io.Discard)
					return nil
				})
				meshtest.Await(t, "serve to be ready", func() bool { return strings.Contains(out.String(), "ready") })
				stop()
				c.Check(outbox.DefaultSchema.RefuseCopy(t.Context(), c.Pool))
			}
			c.Jetmesh(exitOK, "its relay", "outbox", "adopt", "--yes")
			c.StartRelay(c.Env, "")
			c.Traffic("mail")
			c.Works("mail")
			c.EachOnce()
		})
	}
}

func TestCommandsRefuseAReplacedOriginal(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Deploy("mail", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
	c.AwaitStatus(c.WriteOne("mail", "order.created", "1"), outbox.StatusDispatched)
	old := c.Pool.Config().ConnString()
	copied, url := copyDatabase(c)
	refuses := func(code int, want string, args ...string) {
		t.Helper()
		got, out, errs := runCommand(t, c.AsOperator(args)...)
		if got != code || !strings.Contains(strings.Join(strings.Fields(out+errs), " "), want) {
			t.Errorf("%q: exit code %d, want %d and %q:\n%s%s", args, got, code, want, out, errs)
		}
	}
	refuses(operate.ExitConflict, "is a copy", "subs", "move", "mail", "mailer", "--database-url", url)
	refuses(operate.ExitConflict, "is a copy", "subs", "move", "mail", "mailer", "--inbox-url", url)
	refuses(operate.ExitConflict, "is a copy", "subs", "rename", "mail", "mailer", "--database-url", url)

	c.Env = copied
	meshtest.Await(t, "the adoption", func() bool {
		code, _, _ := runCommand(t, c.AsOperator([]string{"outbox", "adopt", "--yes"})...)
		return code == exitOK
	})
	c.StartRelay(c.Env, "")
	const replaced = "has replaced this database"
	for _, command := range []string{
		"erase order 1 --yes --skip-unfinished", "erase order 1 --dry-run", "topics retain order.created 400d --yes", "topology restore",
		"topics unsubscribe flow-join waiver.signed --yes", "subs resend mail --owner --subscriber mail --from 1h", "subs give-up mail --yes",
		"subs rename mail mailer", "subs move mail mailer --no-inbox",
	} {
		refuses(operate.ExitConflict, replaced, append(strings.Fields(command), "--database-url", old)...)
	}
	for _, flag := range []string{"--inbox-url", "--to-inbox-url", "--outbox-url"} {
		refuses(operate.ExitConflict, replaced, "subs", "move", "mail", "mailer", flag, old)
	}
	refuses(exitFailure, replaced, "doctor", "--database-url", old)
	if _, out, _ := runCommand(t, c.AsOperator([]string{"doctor", "--database-url", old})...); strings.Contains(out, "run `jetmesh serve`") {
		t.Errorf("doctor advises a relay, which would refuse:\n%s", out)
	}
	c.Jetmesh(exitOK, "mailer now owns mail", "subs", "move", "mail", "mailer", "--no-inbox")

	c.Jetmesh(exitOK, "detached", "outbox", "detach", "--yes", "--database-url", old)
	c.Jetmesh(exitOK, "Not reached", "erase", "order", "1", "--yes", "--database-url", old)
}

func TestErasureNamesTheCopiesThatItLeaves(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	for _, want := range []string{"the tables of retired outboxes", "nats.outdated-"} {
		t.Run(want, func(t *testing.T) {
			if _, out, _ := runCommand(t, c.AsOperator([]string{"erase", "order", "1", "--yes"})...); !strings.Contains(out, want) {
				t.Errorf("the report lacks %q:\n%s", want, out)
			}
		})
	}
}

func TestRunnerIsNotMovedAwayFromItsOpenFlows(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Deploy("runner", clitest.ServiceCode{Name: "flow-join", Consumers: "flow-join", Inbox: c.Inbox()})
	c.Jetmesh(exitOK, "outbox", "migrate", "up", "--schema", "events")
	c.Number(`insert into mesh.flow (id, definition, aggregate_id, trace_id, state, step, data, progress, history)
		values (gen_random_uuid(), 'join', '1', 't', 'running', 'waiver', '{}', '{}', '[]') returning 1`)
	other := pgtest.Pool(t, meshtest.Migrate).Config().ConnString()
	for _, state := range []string{"running", "undoing", "dead"} {
		c.Number(`update mesh.flow set state = '` + state + `' returning 1`)
		for _, target := range []string{other, "#events"} {
			c.Jetmesh(operate.ExitConflict, "has open flows", "subs", "move", "flow-join", "joiner", "--to-inbox-url", target)
		}
	}
	c.Jetmesh(exitOK, "joiner now owns", "subs", "move", "flow-join", "joiner", "--to-inbox-url", c.Pool.Config().ConnString())
	c.Number(`update mesh.flow set state = 'done' returning 1`)
	c.Jetmesh(exitOK, "greeter now owns", "subs", "move", "joiner", "greeter", "--to-inbox-url", other)
}

func TestChangeToAnotherSchema(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Deploy("old", clitest.ServiceCode{Name: "mail", Consumers: "mail", Inbox: c.Inbox()})
	c.Traffic("mail")
	c.Failing("mail")
	c.Works("old")
	c.Jetmesh(exitOK, "outbox", "migrate", "up", "--schema", "events")
	c.StartRelay(c.Env, "events")
	stopOldWriter := c.StopTraffic
	c.TrafficIn("events", "mail")
	c.Works("old")
	c.Jetmesh(exitOK, "mail2 now owns mail", "subs", "move", "mail", "mail2", "--to-inbox-url", "#events", "--outbox-url", "#events")
	c.Deploy("new", clitest.ServiceCode{Name: "mail2", Consumers: "mail", Inbox: operator.Database{DB: c.Pool, Schema: "events"}})
	stopOldWriter()
	c.Works("new")
	c.EachOnce()
	if n := c.Number(`select count(*) from events.inbox`); n != len(c.Written) {
		t.Errorf("the new inbox knows %d of %d events", n, len(c.Written))
	}
}

// A failing event, a tap's backlog and commands of both kinds wait, and the writer never stops.
func TestChangeToAnotherNATS(t *testing.T) {
	t.Parallel()
	c, next := clitest.ChangingMeshOn(t, meshtest.StartRolesWith(t, clitest.CopyRights)), meshtest.StartRolesWith(t, clitest.CopyRights)
	counted := func(id string) error {
		return c.Effect("others", mesh.Delivery[clitest.Numbered]{Event: mesh.Event{ID: id}})
	}
	tap := mesh.Tap("search", mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error { return counted("tap " + d.ID) }))
	commands := func() command.Commands {
		m, err := mesh.New(c.NC, mesh.Config{Logger: c.Log})
		c.Check(err)
		return command.Commands{Mesh: m}
	}
	code := clitest.ServiceCode{Name: "mail", Consumers: "mail"}
	stop := c.Deploy("old", code)
	_, stopBridge := c.Handle(command.Bridge(commands()))
	c.Traffic("mail")
	c.Failing("mail")
	c.Check(engine.Of(c.Admin).Place(t.Context(), tap))
	large := meshtest.Event("mail") // several chunks of a snapshot
	noise := make([]byte, 200_000)
	rand.Read(noise)
	large.Payload = fmt.Appendf(nil, `{"noise":"%x"}`, noise)
	c.ExpectEffect(c.Write(large)[0].Row.ID)
	refund := command.Command{Consumer: "payment", Type: "payment.refund", AggregateType: "order", AggregateID: "1", IdempotencyKey: "refund-1", Payload: []byte(`{}`)}
	direct, err := commands().Enqueue(t.Context(), refund)
	c.Check(err)
	c.Check(hookqueue.Of(c.Admin).Enqueue(t.Context(), "hook_a", meshtest.Event("mail"), ""))
	var written command.Enqueued
	refund.IdempotencyKey = "refund-2"
	c.Check(pgx.BeginFunc(t.Context(), c.Pool, func(tx pgx.Tx) (err error) {
		written, err = command.Write(t.Context(), outbox.New(nil), tx, refund)
		return err
	}))
	c.AwaitStatus(written.Command.ID, outbox.StatusDispatched)
	c.Works("old")

	copying := []string{"topology", "copy", "--to-nats-url", next.URL(mesh.RoleAdmin)}
	c.Jetmesh(operate.ExitConflict, "stop all handlers", copying...)
	stop()
	stopBridge()
	c.StopRelay()
	c.Jetmesh(operate.ExitDenied, clitest.CopyRights, "topology", "copy", "--to-nats-url", next.URL(mesh.RoleHandler))
	c.Jetmesh(exitOK, "the copy is complete", copying...)
	c.Jetmesh(exitOK, "the copy is complete", copying...)

	c.Connect(next)
	c.StartRelay(c.Env, "")
	c.Deploy("new", code)
	c.Handle(tap, command.Bridge(commands()))
	x := command.NewExecutor(commands().Mesh, command.ExecutorConfig{})
	x.Handle(command.OnRaw("payment", mesh.AnyType, func(_ context.Context, d command.Delivery[[]byte]) error { return counted(d.ID) }))
	c.Run("executor", x.Run)
	c.Works("new")
	c.StopTraffic()
	for _, id := range c.Written {
		c.ExpectEffect("tap " + id)
	}
	c.ExpectEffect(direct.Command.ID)
	c.ExpectEffect(written.Command.ID)
	c.EachOnce()
	copied, err := mesh.New(next.Connect(mesh.RoleWebhook), mesh.Config{Logger: c.Log})
	c.Check(err)
	if depths, err := hookqueue.Of(copied).Depths(t.Context(), "*"); depths.Waiting["hook_a"] != 1 {
		t.Errorf("webhook queues of the copy: %+v, %v", depths, err)
	}
}

//go:build full

package changes

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func durable(c *clitest.ChangingMesh, subscription string) *jetstream.ConsumerInfo {
	d, err := c.Admin.JetStream().Consumer(c.T.Context(), "MESH_EVENTS", "own_"+subscription)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil
	}
	c.Check(err)
	return d.CachedInfo()
}

func TestChangeRenameOfAnOrderedOwner(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	old, next := clitest.ServiceCode{Name: "mail", Consumers: "mail", Ordered: true}, clitest.ServiceCode{Name: "mailer", Consumers: "mail", Ordered: true}
	c.Deploy("old", old)
	c.Traffic("mail")
	bad := c.Failing("mail")
	c.WriteOne("mail", "order.created", "bad") // waits behind it
	c.Works("old")

	early, err := mesh.New(c.NC, mesh.Config{Logger: c.Log})
	c.Check(err)
	early.Handle(c.Subscriptions("early", next)...)
	err = engine.Of(early).Run(t.Context())
	for _, advice := range []string{"name the subscription mail;", "mesh.Tap", "`jetmesh subs move mail mailer --subscribers mail`"} {
		if err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("the error of a second owner lacks %q: %v", advice, err)
		}
	}

	c.Jetmesh(exitOK, "mailer now owns mail", "subs", "move", "mail", "mailer", "--no-inbox")
	c.Jetmesh(exitOK, "nothing to do", "subs", "move", "mail", "mailer", "--no-inbox")
	if rec, _, err := engine.Of(c.Admin).Ledger.Record(t.Context(), "mailer", bad); err != nil || rec == nil || rec.RetryCount == 0 {
		t.Errorf("the failure record under the new name: %+v, %v", rec, err)
	}
	before := c.Lookup(c.By, "old")
	stop := c.Deploy("restarted", old)
	c.Deploy("new", next)
	c.Works("new")
	stop()
	if c.Lookup(c.By, "old") != before || c.Lookup(c.By, "restarted") != 0 {
		t.Error("the former owner still handles events")
	}
	c.Jetmesh(exitOK, "mail now owns mail", "subs", "move", "mailer", "mail", "--no-inbox") // the deploy is rolled back
	c.Works("old")
	c.EachOnce()
	c.InOrder(0)
}

func TestChangeSplit(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	op := operator.Operator{DB: c.Pool, Mesh: c.Admin}
	c.Deploy("old", clitest.ServiceCode{Name: "shop", Consumers: "orders,bills", Before: func(d mesh.Delivery[clitest.Numbered]) error {
		switch d.AggregateID {
		case "dead":
			return mesh.Permanent(errors.New("no"))
		case "later":
			return mesh.Postpone(time.Second, errors.New("not yet"))
		}
		return nil
	}})
	c.Traffic("orders", "bills")
	c.Failing("orders")
	c.WriteOne("bills", "order.created", "later")
	c.AwaitStatus(c.WriteOne("bills", "order.created", "dead"), outbox.StatusFailed)
	replayed := c.Failing("bills")
	_, err := op.Replay(t.Context(), replayed, operator.Action{})
	c.Check(err)
	c.AwaitStatus(replayed, outbox.StatusFailed)
	c.Works("old")

	c.Jetmesh(exitOK, "billing now owns bills", "subs", "move", "shop", "billing", "--subscribers", "bills", "--no-inbox")
	c.Works("old")
	c.Deploy("new shop", clitest.ServiceCode{Name: "shop", Consumers: "orders"})
	c.Deploy("billing", clitest.ServiceCode{Name: "billing", Consumers: "bills"})
	c.Works("billing")
	if done, err := op.ReplayDead(t.Context(), 1, operator.Action{}); err != nil || done.Subscription != "billing" {
		t.Errorf("the dead letter went to %q: %v", done.Subscription, err)
	}
	c.EachOnce()
}

// The two owners stand at different places, and the command is interrupted when both durables are deleted.
func TestChangeMerge(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Deploy("old", clitest.ServiceCode{Name: "shop", Consumers: "orders"})
	stop := c.Deploy("billing", clitest.ServiceCode{Name: "billing", Consumers: "bills"})
	c.Traffic("orders", "bills")
	c.Failing("bills")
	c.Works("billing")
	stop()
	c.Works("old")

	move := []string{"subs", "move", "billing", "shop", "--no-inbox"}
	var errs output
	interrupt := c.Run("move", func(ctx context.Context) error { runHere(ctx, t, c.AsOperator(move), io.Discard, &errs); return nil })
	meshtest.Await(t, "the durables to be deleted", func() bool { return durable(c, "billing") == nil })
	interrupt()
	t.Log(errs.String())
	if durable(c, "shop") == nil {
		c.Jetmesh(operate.ExitConflict, "`jetmesh subs move billing shop` has not finished", "subs", "set", "shop", "--ordered")
		c.Jetmesh(operate.ExitConflict, "has not finished", "subs", "rm", "shop", "--yes")
		if _, out, _ := runCommand(t, c.AsOperator([]string{"doctor", "--timeout", "60s"})...); !strings.Contains(out, "jetmesh subs move billing shop") {
			t.Errorf("doctor does not name the command: %s", out)
		}
	}
	c.Jetmesh(exitOK, "owns bills", move...)
	c.Works("old")
	c.Deploy("new", clitest.ServiceCode{Name: "shop", Consumers: "orders,bills"})
	c.Works("new")
	c.EachOnce()
}

func TestChangeMoveToAServiceWithAnotherDatabase(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	other := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	theirs, url := operator.Database{DB: other.Pool, Schema: "mesh"}, other.Pool.Config().ConnString()
	c.StartRelay(other, "")
	c.Deploy("old", clitest.ServiceCode{Name: "mail", Consumers: "mail", Inbox: c.Inbox()})
	c.Traffic("mail")
	c.Works("old")
	c.Failing("mail")
	id, err := c.WriteTo(theirs, "mail", "order.created", "bad")
	c.Check(err)
	other.AwaitStatus(id, outbox.StatusFailed)

	move := func(code int, want string, flags ...string) {
		t.Helper()
		c.Jetmesh(code, want, append([]string{"subs", "move", "mail", "mailer"}, flags...)...)
	}
	move(operate.ExitDenied, "admin user", "--nats-url", c.Roles.URL(mesh.RoleHandler))
	move(exitFailure, "run `jetmesh migrate up` there", "--to-inbox-url", url+"#empty")
	move(operate.ExitConflict, "has no inbox note", "--inbox-url", url)
	move(exitUsage, "must be among those of mail", "--subscribers", "post")
	move(operate.ExitConflict, "name that database by --outbox-url", "--to-inbox-url", url)
	c.Works("old")
	move(exitOK, "mailer now owns mail", "--to-inbox-url", url, "--outbox-url", url)
	c.Deploy("new", clitest.ServiceCode{Name: "mailer", Consumers: "mail", Inbox: theirs})
	c.Works("new")
	c.Jetmesh(exitOK, "sent to mailer", "subs", "resend", "mailer", "--subscriber", "mail", "--from", "1h", "--owner") // only the notes keep these from running
	c.EachOnce()
}

func TestChangeWaitsForARunningHandlerAndKeepsAPause(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	started, held := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	defer release()
	c.Mesh.DrainTimeout = meshtest.Patience
	c.Deploy("slow", clitest.ServiceCode{Name: "mail", Consumers: "mail", Before: func(mesh.Delivery[clitest.Numbered]) error { close(started); <-held; return nil }})
	c.WriteOne("mail", "order.created", "")
	<-started
	c.Jetmesh(operate.ExitConflict, "still runs in slow: nothing was changed", "subs", "move", "mail", "mailer", "--no-inbox", "--wait", "1s")
	if durable(c, "mail").Paused {
		t.Error("a refused move has left the durable paused")
	}
	until := time.Now().Add(time.Hour)
	_, err := engine.Of(c.Admin).Registry.PauseSubscription(t.Context(), "mail", until, "")
	c.Check(err)
	release()
	c.Jetmesh(exitOK, "0 unsettled events", "subs", "move", "mail", "mailer", "--no-inbox")
	if d := durable(c, "mailer"); !d.Paused || !d.Config.PauseUntil.Equal(until) {
		t.Errorf("paused until %v, want %v", d.Config.PauseUntil, until)
	}
	c.EachOnce()
}

func TestChangeAckWait(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	beats := func(d mesh.Delivery[clitest.Numbered]) error {
		if d.AggregateID == "slow" {
			time.Sleep(7 * time.Second) // longer than the durable's AckWait, shorter than a third of the code's
		}
		return nil
	}
	c.Deploy("old", clitest.ServiceCode{Name: "mail", Consumers: "mail", Before: beats})
	c.Traffic("mail")
	c.Works("old")
	stop := c.Deploy("new", clitest.ServiceCode{Name: "mail", Consumers: "mail", AckWait: 6 * time.Second})
	c.Works("new")
	c.Jetmesh(exitUsage, "between 1s and 1000h", "subs", "set", "mail", "--ack-wait", "5ms")
	c.Jetmesh(exitOK, "has an AckWait of 6s", "subs", "set", "mail", "--ack-wait", "6s")
	if got := durable(c, "mail").Config.AckWait; got != 6*time.Second {
		t.Errorf("AckWait is %s", got)
	}
	c.Works("new")
	stop()
	c.StopTraffic()
	c.Drained()
	before := durable(c, "mail").Delivered
	c.WriteOne("mail", "order.created", "slow")
	c.EachOnce()
	if after := durable(c, "mail").Delivered; after.Consumer-before.Consumer != after.Stream-before.Stream {
		t.Errorf("the process with the old setting let a message time out: %+v, then %+v", before, after)
	}
}

func TestChangeOrder(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Deploy("plain", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
	c.Traffic("mail")
	c.Works("plain")
	c.Jetmesh(exitOK, "is ordered", "subs", "set", "mail", "--ordered")
	c.Works("plain")
	c.Deploy("ordered", clitest.ServiceCode{Name: "mail", Consumers: "mail", Ordered: true})
	head := c.Failing("mail")
	follower := c.WriteOne("mail", "order.created", "bad")
	meshtest.Await(t, "two retries", func() bool { row, _ := c.Row(head); return row.RetryCount > 2 })
	if row, _ := c.Row(follower); row.RetryCount > 0 {
		t.Error("an event has overtaken a failed one of its aggregate")
	}
	c.Jetmesh(exitOK, "is unordered", "subs", "set", "mail", "--unordered")
	c.AwaitStatus(follower, outbox.StatusFailed)
	c.EachOnce()
}

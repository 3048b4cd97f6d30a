//go:build full

package main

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
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (c *changingMesh) durable(subscription string) *jetstream.ConsumerInfo {
	d, err := c.admin.JetStream().Consumer(c.t.Context(), "MESH_EVENTS", "own_"+subscription)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil
	}
	c.check(err)
	return d.CachedInfo()
}

func TestChangeRenameOfAnOrderedOwner(t *testing.T) {
	c := newChangingMesh(t)
	old, next := serviceCode{name: "mail", consumers: "mail", ordered: true}, serviceCode{name: "mailer", consumers: "mail", ordered: true}
	c.deploy("old", old)
	c.traffic("mail")
	bad := c.failing("mail")
	c.write("mail", "order.created", "bad") // waits behind it
	c.works("old")

	early, err := mesh.New(c.NC, mesh.Config{Logger: c.Log})
	c.check(err)
	early.Handle(c.subscriptions("early", next)...)
	err = early.Run(t.Context())
	for _, advice := range []string{"name the subscription mail;", "mesh.Tap", "`jetmesh subs move mail mailer --consumers mail`"} {
		if err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("the error of a second owner lacks %q: %v", advice, err)
		}
	}

	c.jetmesh(exitOK, "mailer now owns mail", "subs", "move", "mail", "mailer", "--no-inbox")
	c.jetmesh(exitOK, "nothing to do", "subs", "move", "mail", "mailer", "--no-inbox")
	if rec, _, err := c.admin.Record(t.Context(), "mailer", bad); err != nil || rec == nil || rec.RetryCount == 0 {
		t.Errorf("the failure record under the new name: %+v, %v", rec, err)
	}
	before := c.count(c.by, "old")
	stop := c.deploy("restarted", old)
	c.deploy("new", next)
	c.works("new")
	stop()
	if c.count(c.by, "old") != before || c.count(c.by, "restarted") != 0 {
		t.Error("the former owner still handles events")
	}
	c.jetmesh(exitOK, "mail now owns mail", "subs", "move", "mailer", "mail", "--no-inbox") // the deploy is rolled back
	c.works("old")
	c.eachOnce()
	c.inOrder(0)
}

func TestChangeSplit(t *testing.T) {
	c := newChangingMesh(t)
	op := outbox.Operator{DB: c.Pool, Mesh: c.admin}
	c.deploy("old", serviceCode{name: "shop", consumers: "orders,bills", before: func(d mesh.Delivery[numbered]) error {
		switch d.AggregateID {
		case "dead":
			return mesh.Permanent(errors.New("no"))
		case "later":
			return mesh.Postpone(time.Second, errors.New("not yet"))
		}
		return nil
	}})
	c.traffic("orders", "bills")
	c.failing("orders")
	c.write("bills", "order.created", "later")
	c.AwaitStatus(c.write("bills", "order.created", "dead"), outbox.StatusFailed)
	replayed := c.failing("bills")
	_, err := op.Replay(t.Context(), replayed, outbox.Action{})
	c.check(err)
	c.AwaitStatus(replayed, outbox.StatusFailed)
	c.works("old")

	c.jetmesh(exitOK, "billing now owns bills", "subs", "move", "shop", "billing", "--consumers", "bills", "--no-inbox")
	c.works("old")
	c.deploy("new shop", serviceCode{name: "shop", consumers: "orders"})
	c.deploy("billing", serviceCode{name: "billing", consumers: "bills"})
	c.works("billing")
	if done, err := op.ReplayDead(t.Context(), 1, outbox.Action{}); err != nil || done.Subscription != "billing" {
		t.Errorf("the dead letter went to %q: %v", done.Subscription, err)
	}
	c.eachOnce()
}

// The two owners stand at different places, and the command is interrupted when both durables are deleted.
func TestChangeMerge(t *testing.T) {
	c := newChangingMesh(t)
	c.deploy("old", serviceCode{name: "shop", consumers: "orders"})
	stop := c.deploy("billing", serviceCode{name: "billing", consumers: "bills"})
	c.traffic("orders", "bills")
	c.failing("bills")
	c.works("billing")
	stop()
	c.works("old")

	move := []string{"subs", "move", "billing", "shop", "--no-inbox"}
	var errs output
	interrupt := c.Run("move", func(ctx context.Context) error { runHere(ctx, t, c.asOperator(move), io.Discard, &errs); return nil })
	meshtest.Await(t, "the durables to be deleted", func() bool { return c.durable("billing") == nil })
	interrupt()
	t.Log(errs.String())
	if c.durable("shop") == nil {
		c.jetmesh(operate.ExitConflict, "`jetmesh subs move billing shop` has not finished", "subs", "set", "shop", "--ordered")
		c.jetmesh(operate.ExitConflict, "has not finished", "subs", "rm", "shop", "--yes")
		if _, out, _ := runCommand(t, c.asOperator([]string{"doctor", "--timeout", "60s"})...); !strings.Contains(out, "jetmesh subs move billing shop") {
			t.Errorf("doctor does not name the command: %s", out)
		}
	}
	c.jetmesh(exitOK, "owns bills", move...)
	c.works("old")
	c.deploy("new", serviceCode{name: "shop", consumers: "orders,bills"})
	c.works("new")
	c.eachOnce()
}

func TestChangeMoveToAServiceWithAnotherDatabase(t *testing.T) {
	c := newChangingMesh(t)
	other := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	theirs, url := outbox.Database{DB: other.Pool, Schema: "mesh"}, other.Pool.Config().ConnString()
	c.relay(other, "")
	c.deploy("old", serviceCode{name: "mail", consumers: "mail", inbox: c.inbox()})
	c.traffic("mail")
	c.works("old")
	c.failing("mail")
	id, err := c.writeTo(theirs, "mail", "order.created", "bad")
	c.check(err)
	other.AwaitStatus(id, outbox.StatusFailed)

	move := func(code int, want string, flags ...string) {
		t.Helper()
		c.jetmesh(code, want, append([]string{"subs", "move", "mail", "mailer"}, flags...)...)
	}
	move(operate.ExitDenied, "admin user", "--nats-url", c.roles.URL(mesh.RoleHandler))
	move(exitFailure, "run `jetmesh migrate up` there", "--to-inbox-url", url+"#empty")
	move(operate.ExitConflict, "has no inbox note", "--inbox-url", url)
	move(exitUsage, "must be among those of mail", "--consumers", "post")
	move(operate.ExitConflict, "name that database by --outbox-url", "--to-inbox-url", url)
	c.works("old")
	move(exitOK, "mailer now owns mail", "--to-inbox-url", url, "--outbox-url", url)
	c.deploy("new", serviceCode{name: "mailer", consumers: "mail", inbox: theirs})
	c.works("new")
	c.jetmesh(exitOK, "sent to mailer", "subs", "refill", "mailer", "--consumer", "mail", "--from", "1h", "--owner") // only the notes keep these from running
	c.eachOnce()
}

func TestChangeWaitsForARunningHandlerAndKeepsAPause(t *testing.T) {
	c := newChangingMesh(t)
	started, held := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	defer release()
	c.Mesh.DrainTimeout = meshtest.Patience
	c.deploy("slow", serviceCode{name: "mail", consumers: "mail", before: func(mesh.Delivery[numbered]) error { close(started); <-held; return nil }})
	c.write("mail", "order.created", "")
	<-started
	c.jetmesh(operate.ExitConflict, "still runs in slow: nothing was changed", "subs", "move", "mail", "mailer", "--no-inbox", "--wait", "1s")
	if c.durable("mail").Paused {
		t.Error("a refused move has left the durable paused")
	}
	until := time.Now().Add(time.Hour)
	_, err := c.admin.PauseSubscription(t.Context(), "mail", until)
	c.check(err)
	release()
	c.jetmesh(exitOK, "0 unsettled events", "subs", "move", "mail", "mailer", "--no-inbox")
	if d := c.durable("mailer"); !d.Paused || !d.Config.PauseUntil.Equal(until) {
		t.Errorf("paused until %v, want %v", d.Config.PauseUntil, until)
	}
	c.eachOnce()
}

func TestChangeAckWait(t *testing.T) {
	c := newChangingMesh(t)
	beats := func(d mesh.Delivery[numbered]) error {
		if d.AggregateID == "slow" {
			time.Sleep(7 * time.Second) // longer than the durable's AckWait, shorter than a third of the code's
		}
		return nil
	}
	c.deploy("old", serviceCode{name: "mail", consumers: "mail", before: beats})
	c.traffic("mail")
	c.works("old")
	stop := c.deploy("new", serviceCode{name: "mail", consumers: "mail", ackWait: 6 * time.Second})
	c.works("new")
	c.jetmesh(exitUsage, "between 1s and 1000h", "subs", "set", "mail", "--ack-wait", "5ms")
	c.jetmesh(exitOK, "has an AckWait of 6s", "subs", "set", "mail", "--ack-wait", "6s")
	if got := c.durable("mail").Config.AckWait; got != 6*time.Second {
		t.Errorf("AckWait is %s", got)
	}
	c.works("new")
	stop()
	c.stopTraffic()
	c.drained()
	before := c.durable("mail").Delivered
	c.write("mail", "order.created", "slow")
	c.eachOnce()
	if after := c.durable("mail").Delivered; after.Consumer-before.Consumer != after.Stream-before.Stream {
		t.Errorf("the process with the old setting let a message time out: %+v, then %+v", before, after)
	}
}

func TestChangeOrder(t *testing.T) {
	c := newChangingMesh(t)
	c.deploy("plain", serviceCode{name: "mail", consumers: "mail"})
	c.traffic("mail")
	c.works("plain")
	c.jetmesh(exitOK, "is ordered", "subs", "set", "mail", "--ordered")
	c.works("plain")
	stop := c.deploy("ordered", serviceCode{name: "mail", consumers: "mail", ordered: true})
	head := c.failing("mail")
	follower := c.write("mail", "order.created", "bad")
	meshtest.Await(t, "two retries", func() bool { row, _ := c.Row(head); return row.RetryCount > 2 })
	if row, _ := c.Row(follower); row.RetryCount > 0 {
		t.Error("an event has overtaken a failed one of its aggregate")
	}
	c.jetmesh(operate.ExitConflict, "deploy it without Ordered first", "subs", "set", "mail", "--ordered=false")
	stop()
	c.jetmesh(exitOK, "is unordered", "subs", "set", "mail", "--ordered=false")
	c.AwaitStatus(follower, outbox.StatusFailed)
	c.eachOnce()
}

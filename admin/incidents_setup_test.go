//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var signedUp = mesh.Topic[int]{Type: "user.signed_up", AggregateType: "user"}

// expectCause checks that some cause of the overview has the texts.
func (o *onCall) expectCause(texts ...string) {
	o.t.Helper()
	causes := fmt.Sprint(look[client.Overview](o, "/overview").Causes)
	for _, text := range texts {
		if !strings.Contains(causes, text) {
			o.t.Fatalf("no cause has %q: %s", text, causes)
		}
	}
}

func TestDatabaseThatNeverHadARelayIsNamed(t *testing.T) {
	for name, subscribe := range map[string]func(outbox.Client[pgx.Tx]) mesh.Subscription{
		"a handler publishes": func(box outbox.Client[pgx.Tx]) mesh.Subscription {
			return outbox.Handle(box, mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[[]byte]) error {
				_, err := box.Publish(ctx, tx, signedUp.New("1", 1))
				return err
			})
		},
		"a schedule": func(box outbox.Client[pgx.Tx]) mesh.Subscription {
			return box.Recur(outbox.Recurring{Name: "nightly", Cron: "@daily", Event: signedUp.New("1", 1)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			incident(t, func(t *testing.T, o *onCall) {
				const billing = outbox.Schema("billing")
				err := o.Pool.AcquireFunc(t.Context(), func(c *pgxpool.Conn) error { return billing.Migrate(t.Context(), c.Conn()) })
				if err != nil {
					t.Fatal(err)
				}
				o.Relay(outbox.RelayConfig{})
				o.Handle(subscribe(outbox.New(o.Pool).WithSchema(billing)))
				if name != "a schedule" {
					time.Sleep(70 * time.Second)
					o.awaitCalm() // an inbox alone needs no relay
					o.write("mail", 1)
				}
				time.Sleep(70 * time.Second)
				o.expectFirst(".billing has events or schedules, but has never had a relay", "jetmesh serve")
				o.expectFinding("error", "process.failing", "never had a relay")
				o.Relay(outbox.RelayConfig{Schema: billing})
				time.Sleep(40 * time.Second)
				o.awaitCalm()
			})
		})
	}
}

func TestHandlerOfAPublishedTypeThatDoesNotSubscribeIsNamed(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		ignore := func(context.Context, mesh.Delivery[int]) error { return nil }
		_, stop := o.Handle(mesh.Handle(signedUp.For("mail"), ignore))
		box := outbox.New(o.Pool)
		err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			_, err := box.Publish(ctx, tx, signedUp.New("1", 1))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(70 * time.Second)
		o.expectCause("mail: it gets no published events of user.signed_up", "Subscriber")
		o.expectFinding("warning", "topics.unsubscribed", "takes only written ones")
		stop()
		o.Handle(mesh.Handle(signedUp.Subscriber("mail", mesh.FromOldest), ignore))
		meshtest.Await(t, "no cause", func() bool { return len(look[client.Overview](o, "/overview").Causes) == 0 })
	})
}

//test:slow
func TestHandlerThatMissesAPublishedTypeIsNamedBesideWorkingOnes(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		o.Handle(mesh.Handle(signedUp.For("mail"), func(context.Context, mesh.Delivery[int]) error { return nil }))
		write := func() {
			o.AwaitStatus(o.Write(signedUp.For("mail").New("1", 1))[0].Row.ID, outbox.StatusDispatched)
			time.Sleep(70 * time.Second)
		}
		write()
		if _, err := o.Pool.Exec(t.Context(), `select mesh.publish('user.signed_up', 'user', '2', '2')`); err != nil { // the writer has switched
			t.Fatal(err)
		}
		time.Sleep(70 * time.Second)
		o.expectCause("mail: it gets no published events of user.signed_up", "Subscriber")
		o.expectFinding("warning", "topics.unsubscribed", "takes only written ones")
		write() // the type is both published and written
		if causes := look[client.Overview](o, "/overview").Causes; len(causes) > 0 {
			t.Errorf("got %+v, want no cause", causes)
		}
	})
}

// No process is left that could end the delay of a message.
func TestRetryThatIsHoursAwayLeavesNoMessage(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		m, _ := o.Handle(returning("mail", mesh.RetryAfter(3*time.Hour, errors.New("the mailbox is full"))))
		row := o.AwaitStatus(o.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusFailed)
		time.Sleep(10 * time.Second)
		if d, _, err := engine.Of(m).Registry.Durable(t.Context(), m.Names.OwnerDurable("mail")); err != nil || d.Lag() != 0 || time.Until(*row.NextRetryAt) < 179*time.Minute {
			t.Errorf("got %d messages, a retry at %s and %v; want none, and a retry in three hours", d.Lag(), row.NextRetryAt, err)
		}
	})
}

func TestDecisionEndsTheLongDelayOfARetry(t *testing.T) {
	meshtest.Jobs(t)
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
			if d.Generation > 0 {
				return nil
			}
			return mesh.RetryAfter(10*time.Minute, errors.New("the mailbox is full"))
		}))
		skipped := o.AwaitStatus(o.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusFailed)
		replayed := o.AwaitStatus(o.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusFailed)
		op := operator.Operator{DB: o.Pool, Mesh: o.NewMesh()}
		_, skipErr := op.Skip(t.Context(), skipped.ID, operator.Action{})
		_, replayErr := op.Replay(t.Context(), replayed.ID, operator.Action{})
		if err := errors.Join(skipErr, replayErr); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Minute)
		o.expectHealth("mail", "healthy ok")
	})
}

func TestReplayAfterADeployEndsTheLongDelayOfARetry(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		var runs atomic.Int64
		mail := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			if runs.Add(1) > 1 {
				return nil
			}
			return mesh.RetryAfter(24*time.Hour, errors.New("the mailbox is full"))
		})
		_, stop := o.Handle(mail)
		row := o.AwaitStatus(o.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusFailed)
		for range 2 {
			stop()
			_, stop = o.Handle(mail)
			time.Sleep(10 * time.Second)
		}
		row = o.AwaitStatus(row.ID, outbox.StatusFailed)
		if runs.Load() != 1 || row.RetryCount != 1 {
			t.Fatalf("after the deploys: %d runs and %d failures, want one of each", runs.Load(), row.RetryCount)
		}
		op := operator.Operator{DB: o.Pool, Mesh: o.NewMesh()}
		if _, err := op.Replay(t.Context(), row.ID, operator.Action{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		o.expectHealth("mail", "healthy ok")
	})
}

func TestDeployDoesNotEndATapsPostponement(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		var runs atomic.Int64
		stats := mesh.Tap("stats", mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			runs.Add(1)
			return mesh.Postpone(time.Hour, errors.New("not yet"))
		}))
		_, stop := o.Handle(stats)
		o.write("mail", 1)
		meshtest.Await(t, "the first run", func() bool { return runs.Load() == 1 })
		stop()
		o.Handle(stats)
		time.Sleep(20 * time.Second)
		if n := runs.Load(); n != 1 {
			t.Errorf("got %d runs, want 1", n)
		}
	})
}

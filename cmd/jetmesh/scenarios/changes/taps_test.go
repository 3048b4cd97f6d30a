//go:build full

package changes

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// searchTap runs a process of the tap "search", which counts its effects, and starts with new events.
func searchTap(c *clitest.ChangingMesh, types ...string) (stop func()) {
	c.T.Helper()
	var subs []mesh.Subscription
	for _, s := range c.Subscriptions("search", clitest.ServiceCode{Consumers: "mail", Types: types}) {
		s.Start.New = true
		subs = append(subs, mesh.Tap("search", s))
	}
	c.Check(engine.Of(c.Admin).Place(c.T.Context(), subs...))
	_, stop = c.Handle(subs...)
	return stop
}

func awaitEffects(c *clitest.ChangingMesh, id string, n int) {
	c.T.Helper()
	meshtest.Await(c.T, "the effect of "+id, func() bool { return c.Lookup(c.Effects, id) >= n })
}

// awaitAnswered waits until the tap has been delivered n messages, and has answered them all.
func awaitAnswered(c *clitest.ChangingMesh, n uint64) {
	c.T.Helper()
	meshtest.Await(c.T, "the tap to answer the messages", func() bool {
		s, err := engine.Of(c.Admin).Registry.Subscription(c.T.Context(), "search")
		return err == nil && s.Durable != nil && s.Durable.Deliveries >= n && s.Durable.Lag() == 0
	})
}

func TestTapThatAddsATypeGetsItsPastFromEachOutbox(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), c.Roles.Connect(mesh.RoleAdmin))
	stop := searchTap(c)
	c.StartRelay(other, "")
	theirs, err := c.WriteTo(operator.Database{DB: other.Pool, Schema: "mesh"}, "mail", "order.paid", "1")
	c.Check(err)
	other.AwaitStatus(theirs, outbox.StatusDispatched)
	ours := c.AwaitStatus(c.WriteOne("mail", "order.paid", "2"), outbox.StatusDispatched).ID
	resend := []string{"subs", "resend", "search", "--subscriber", "mail", "--from", "1h"}
	c.Jetmesh(exitOK, "0 events sent", resend...) // it has no handler for them yet

	stop()
	searchTap(c, "order.paid")
	c.Jetmesh(exitOK, "1 event sent", resend...)
	awaitEffects(c, ours, 1)
	if n := c.Lookup(c.Effects, theirs); n != 0 {
		t.Errorf("the other outbox's event had %d effects before it was resent", n)
	}
	c.Jetmesh(exitOK, "1 event sent", append(resend, "--database-url", other.Pool.Config().ConnString())...)
	awaitEffects(c, theirs, 1)
	if denied := c.Roles.Denied(); len(denied) > 0 {
		t.Errorf("want no denied subjects, got %q", denied)
	}
}

func TestRefillOfATapMadeWithOnceForgetsNotes(t *testing.T) {
	t.Parallel()
	for name, elsewhere := range map[string]bool{"inbox in the outbox's database": false, "inbox in another database": true} {
		t.Run(name, func(t *testing.T) {
			c := clitest.NewChangingMesh(t)
			inbox := c.Pool
			if elsewhere {
				inbox = pgtest.Pool(t, meshtest.Migrate)
			}
			var failed atomic.Bool
			tap := mesh.Tap("search", outbox.Handle(outbox.New(inbox), mesh.Route[clitest.Numbered]{Consumer: "mail", Type: "order.created"}, func(_ context.Context, _ pgx.Tx, d mesh.Delivery[clitest.Numbered]) error {
				switch {
				case d.AggregateID == "dead":
					return mesh.Permanent(errors.New("never"))
				case d.AggregateID == "late" && !failed.Swap(true):
					return mesh.RetryAfter(time.Millisecond, errors.New("not yet"))
				}
				return c.Effect("search", d)
			}))
			c.Check(engine.Of(c.Admin).Place(t.Context(), tap))
			c.Handle(tap)
			ids := []string{c.WriteOne("mail", "order.created", "1"), c.WriteOne("mail", "order.created", "late")}
			c.WriteOne("mail", "order.created", "dead")
			c.AwaitCount(outbox.StatusDispatched, 5) // three originals and two copies
			c.AwaitCount(outbox.StatusFailed, 1)
			awaitAnswered(c, 4)

			refill := []string{"subs", "resend", "search", "--subscriber", "mail", "--from", "1h"}
			forget := append(slices.Clone(refill), "--forget-notes")
			delivered := uint64(6)
			if elsewhere {
				c.Jetmesh(exitOK, "--forget-notes and --inbox-url", refill...)
				awaitAnswered(c, delivered)
				c.Jetmesh(exitOK, "no inbox note was found", forget...)
				delivered += 2
				forget = append(forget, "--inbox-url", inbox.Config().ConnString())
			} else {
				c.Jetmesh(exitOK, "2 events have an inbox note", refill...)
			}
			awaitAnswered(c, delivered)
			for round := 2; round <= 3; round++ {
				c.Jetmesh(exitOK, "2 inbox notes deleted", forget...)
				delivered += 2
				awaitAnswered(c, delivered)
				for _, id := range ids {
					if n := c.Lookup(c.Effects, id); n != round {
						t.Fatalf("event %s had %d effects, want %d", id, n, round)
					}
				}
			}
		})
	}
}

func TestRefillOfAnOrderedTapWarns(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	tap := mesh.Tap("search", c.Subscriptions("search", clitest.ServiceCode{Consumers: "mail", Ordered: true})[0])
	c.Check(engine.Of(c.Admin).Place(t.Context(), tap))
	c.Handle(tap)
	c.WriteOne("mail", "order.created", "1")
	c.AwaitCount(outbox.StatusDispatched, 2) // with the tap's copy
	c.Jetmesh(exitOK, "warning: search is ordered", "subs", "resend", "search", "--subscriber", "mail", "--from", "1h")
}

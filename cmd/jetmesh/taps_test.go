//go:build full

package main

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// searchTap runs a process of the tap "search", which counts its effects.
func (c *changingMesh) searchTap(types ...string) (stop func()) {
	c.t.Helper()
	var subs []mesh.Subscription
	for _, s := range c.subscriptions("search", serviceCode{consumers: "mail", types: types}) {
		subs = append(subs, mesh.Tap("search", s))
	}
	c.check(c.admin.Place(c.t.Context(), subs...))
	_, stop = c.Handle(subs...)
	return stop
}

// passedOver returns doctor's findings of a level about events that taps have passed over.
func (c *changingMesh) passedOver(level string) []doctor.Finding {
	c.t.Helper()
	_, out, errs := runCommand(c.t, c.asOperator([]string{"doctor", "--output", "json", "--timeout", "1m"})...)
	var report doctor.Report
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		c.t.Fatalf("want a JSON report, got %v, %v, %v", err, out, errs)
	}
	return slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool { return f.Check != "subscription.passed_over" || f.Level != level })
}

// advisedRefills waits for n refills in doctor's advice, and returns their arguments.
func (c *changingMesh) advisedRefills(n int) (commands [][]string) {
	c.t.Helper()
	var findings []doctor.Finding
	meshtest.Await(c.t, "doctor's advice", func() bool { findings = c.passedOver(doctor.Warning); return len(findings) == n })
	for _, f := range findings {
		c.t.Log(f.Found, "->", f.Advice)
		commands = append(commands, strings.Fields(strings.Split(f.Advice, "`")[1])[1:])
	}
	return commands
}

func (c *changingMesh) awaitEffects(id string, n int) {
	c.t.Helper()
	meshtest.Await(c.t, "the effect of "+id, func() bool { return c.count(c.effects, id) >= n })
}

func (c *changingMesh) awaitAnswered(n int) {
	c.t.Helper()
	meshtest.Await(c.t, "the tap to answer the messages", func() bool {
		s, err := c.admin.Subscription(c.t.Context(), "search")
		return err == nil && s.Durable != nil && s.Durable.AckFloor >= uint64(n) && s.Durable.AckPending == 0
	})
}

func TestDoctorGivesTheRefillForATypeThatATapPassedOver(t *testing.T) {
	c := newChangingMesh(t)
	stop := c.searchTap()
	paid, sent := c.write("mail", "order.paid", "1"), c.write("mail", "order.sent", "1")
	c.AwaitStatus(sent, outbox.StatusDispatched)
	c.awaitAnswered(2)
	// Without a handler a refill closes nothing, and its messages do not make duplicates of the next one's.
	c.jetmesh(exitOK, "1 events sent", "subs", "refill", "search", "--consumer", "mail", "--from", "1h", "--type", "order.paid")
	c.awaitAnswered(3)
	c.advisedRefills(0)
	if found := c.passedOver(doctor.OK); len(found) != 1 || !strings.Contains(found[0].Found, "order.paid of mail, order.sent of mail") {
		t.Errorf("want one finding about order.paid and order.sent, got %+v", found)
	}

	stop()
	stop = c.searchTap("order.paid")
	refill := c.advisedRefills(1)[0]
	if advice := c.passedOver(doctor.Warning)[0].Advice; strings.Contains(advice, "--database-url") {
		t.Errorf("want advice without --database-url, got %s", advice)
	}
	c.jetmesh(exitOK, "0 events sent", append(refill, "--aggregate-id", "2")...)
	c.advisedRefills(1)
	c.jetmesh(exitOK, "1 events sent", refill...)
	c.awaitEffects(paid, 1)
	c.advisedRefills(0)

	stop()
	c.searchTap("order.paid", "order.sent")
	c.jetmesh(exitOK, "dismissed", append(c.advisedRefills(1)[0], "--dismiss")...)
	c.advisedRefills(0)
	if n := c.count(c.effects, sent); n != 0 {
		t.Errorf("the dismissed event had %d effects", n)
	}
	if denied := c.roles.Denied(); len(denied) > 0 {
		t.Errorf("want no denied subjects, got %q", denied)
	}
}

func TestPassedOverEventsAreRefilledFromEachOutbox(t *testing.T) {
	c := newChangingMesh(t)
	other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), c.roles.Connect(mesh.RoleAdmin))
	stop := c.searchTap()
	c.relay(other, "")
	theirs, err := c.writeTo(outbox.Database{DB: other.Pool, Schema: "mesh"}, "mail", "order.paid", "1")
	c.check(err)
	other.AwaitStatus(theirs, outbox.StatusDispatched)
	c.awaitAnswered(1)
	ours := c.AwaitStatus(c.write("mail", "order.paid", "2"), outbox.StatusDispatched).ID
	c.awaitAnswered(2)
	stop()
	c.searchTap("order.paid")
	c.jetmesh(exitOK, "1 events sent", c.advisedRefills(2)[1]...)
	c.awaitEffects(ours, 1)
	refill := c.advisedRefills(1)[0]
	if advice := c.passedOver(doctor.Warning)[0].Advice; !strings.Contains(advice, "--database-url of outbox") {
		t.Errorf("want advice that names the outbox's --database-url, got %s", advice)
	}
	c.jetmesh(exitOK, "1 events sent", append(refill, "--database-url", other.Pool.Config().ConnString())...)
	c.awaitEffects(theirs, 1)
	c.advisedRefills(0)
}

func TestRefillOfATapMadeWithOnceForgetsNotes(t *testing.T) {
	t.Parallel()
	for name, elsewhere := range map[string]bool{"inbox in the outbox's database": false, "inbox in another database": true} {
		t.Run(name, func(t *testing.T) {
			c := newChangingMesh(t)
			inbox := c.Pool
			if elsewhere {
				inbox = pgtest.Pool(t, meshtest.Migrate)
			}
			var failed atomic.Bool
			tap := mesh.Tap("search", outbox.Once(inbox, "mail", "order.created", func(_ context.Context, _ pgx.Tx, d mesh.Delivery[numbered]) error {
				switch {
				case d.AggregateID == "dead":
					return mesh.Permanent(errors.New("never"))
				case d.AggregateID == "late" && !failed.Swap(true):
					return mesh.RetryAfter(time.Millisecond, errors.New("not yet"))
				}
				return c.effect("search", d)
			}))
			c.check(c.admin.Place(t.Context(), tap))
			c.Handle(tap)
			ids := []string{c.write("mail", "order.created", "1"), c.write("mail", "order.created", "late")}
			c.write("mail", "order.created", "dead")
			c.AwaitCount(outbox.StatusDispatched, 3)
			c.awaitAnswered(3)

			refill := []string{"subs", "refill", "search", "--consumer", "mail", "--from", "1h"}
			forget := append(slices.Clone(refill), "--forget-notes")
			if elsewhere {
				c.jetmesh(exitOK, "--forget-notes and --inbox-url", refill...)
				c.jetmesh(exitUsage, "--inbox-url", forget...)
				forget = append(forget, "--inbox-url", inbox.Config().ConnString())
			} else {
				c.jetmesh(exitOK, "2 events have an inbox note", refill...)
			}
			c.awaitAnswered(6)
			for round := 2; round <= 3; round++ {
				c.jetmesh(exitOK, "warning: 1 events have a failure record", forget...)
				c.awaitAnswered(3 + 3*round)
				for _, id := range ids {
					if n := c.count(c.effects, id); n != round {
						t.Fatalf("event %s had %d effects, want %d", id, n, round)
					}
				}
			}
		})
	}
}

func TestRefillOfAnOrderedTapWarns(t *testing.T) {
	c := newChangingMesh(t)
	tap := mesh.Tap("search", c.subscriptions("search", serviceCode{consumers: "mail", ordered: true})[0])
	c.check(c.admin.Place(t.Context(), tap))
	c.AwaitStatus(c.write("mail", "order.created", "1"), outbox.StatusDispatched)
	c.jetmesh(exitOK, "warning: search is ordered", "subs", "refill", "search", "--consumer", "mail", "--from", "1h")
}

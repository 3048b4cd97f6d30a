//go:build full

package changes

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
	"jetmesh/internal/testkit/clitest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// searchTap runs a process of the tap "search", which counts its effects.
func searchTap(c *clitest.ChangingMesh, types ...string) (stop func()) {
	c.T.Helper()
	var subs []mesh.Subscription
	for _, s := range c.Subscriptions("search", clitest.ServiceCode{Consumers: "mail", Types: types}) {
		subs = append(subs, mesh.Tap("search", s))
	}
	c.Check(c.Admin.Place(c.T.Context(), subs...))
	_, stop = c.Handle(subs...)
	return stop
}

// passedOver returns doctor's findings of a level about events that taps have passed over.
func passedOver(c *clitest.ChangingMesh, level string) []doctor.Finding {
	c.T.Helper()
	_, out, errs := runCommand(c.T, c.AsOperator([]string{"doctor", "--output", "json", "--timeout", "1m"})...)
	var report doctor.Report
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		c.T.Fatalf("want a JSON report, got %v, %v, %v", err, out, errs)
	}
	return slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool { return f.Check != "subscription.passed_over" || f.Level != level })
}

// advisedRefills waits for n refills in doctor's advice, and returns their arguments.
func advisedRefills(c *clitest.ChangingMesh, n int) (commands [][]string) {
	c.T.Helper()
	var findings []doctor.Finding
	meshtest.Await(c.T, "doctor's advice", func() bool { findings = passedOver(c, doctor.Warning); return len(findings) == n })
	for _, f := range findings {
		c.T.Log(f.Found, "->", f.Advice)
		commands = append(commands, strings.Fields(strings.Split(f.Advice, "`")[1])[1:])
	}
	return commands
}

func awaitEffects(c *clitest.ChangingMesh, id string, n int) {
	c.T.Helper()
	meshtest.Await(c.T, "the effect of "+id, func() bool { return c.Lookup(c.Effects, id) >= n })
}

func awaitAnswered(c *clitest.ChangingMesh, n int) {
	c.T.Helper()
	meshtest.Await(c.T, "the tap to answer the messages", func() bool {
		s, err := c.Admin.Subscription(c.T.Context(), "search")
		return err == nil && s.Durable != nil && s.Durable.AckFloor >= uint64(n) && s.Durable.AckPending == 0
	})
}

func TestDoctorGivesTheRefillForATypeThatATapPassedOver(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	stop := searchTap(c)
	paid, sent := c.WriteOne("mail", "order.paid", "1"), c.WriteOne("mail", "order.sent", "1")
	c.AwaitStatus(sent, outbox.StatusDispatched)
	awaitAnswered(c, 2)
	// Without a handler a refill closes nothing, and its messages do not make duplicates of the next one's.
	c.Jetmesh(exitOK, "1 event sent", "subs", "resend", "search", "--subscriber", "mail", "--from", "1h", "--type", "order.paid")
	awaitAnswered(c, 3)
	advisedRefills(c, 0)
	if found := passedOver(c, doctor.OK); len(found) != 1 || !strings.Contains(found[0].Found, "order.paid of mail, order.sent of mail") {
		t.Errorf("want one finding about order.paid and order.sent, got %+v", found)
	}

	stop()
	stop = searchTap(c, "order.paid")
	refill := advisedRefills(c, 1)[0]
	if advice := passedOver(c, doctor.Warning)[0].Advice; strings.Contains(advice, "--database-url") {
		t.Errorf("want advice without --database-url, got %s", advice)
	}
	c.Jetmesh(exitOK, "0 events sent", append(refill, "--aggregate-id", "2")...)
	advisedRefills(c, 1)
	c.Jetmesh(exitOK, "1 event sent", refill...)
	awaitEffects(c, paid, 1)
	advisedRefills(c, 0)

	stop()
	searchTap(c, "order.paid", "order.sent")
	c.Jetmesh(exitOK, "dismissed", append(advisedRefills(c, 1)[0], "--dismiss")...)
	advisedRefills(c, 0)
	if n := c.Lookup(c.Effects, sent); n != 0 {
		t.Errorf("the dismissed event had %d effects", n)
	}
	if denied := c.Roles.Denied(); len(denied) > 0 {
		t.Errorf("want no denied subjects, got %q", denied)
	}
}

func TestPassedOverEventsAreRefilledFromEachOutbox(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), c.Roles.Connect(mesh.RoleAdmin))
	stop := searchTap(c)
	c.StartRelay(other, "")
	theirs, err := c.WriteTo(outbox.Database{DB: other.Pool, Schema: "mesh"}, "mail", "order.paid", "1")
	c.Check(err)
	other.AwaitStatus(theirs, outbox.StatusDispatched)
	awaitAnswered(c, 1)
	ours := c.AwaitStatus(c.WriteOne("mail", "order.paid", "2"), outbox.StatusDispatched).ID
	awaitAnswered(c, 2)
	stop()
	searchTap(c, "order.paid")
	c.Jetmesh(exitOK, "1 event sent", advisedRefills(c, 2)[1]...)
	awaitEffects(c, ours, 1)
	refill := advisedRefills(c, 1)[0]
	if advice := passedOver(c, doctor.Warning)[0].Advice; !strings.Contains(advice, "--database-url of outbox") {
		t.Errorf("want advice that names the outbox's --database-url, got %s", advice)
	}
	c.Jetmesh(exitOK, "1 event sent", append(refill, "--database-url", other.Pool.Config().ConnString())...)
	awaitEffects(c, theirs, 1)
	advisedRefills(c, 0)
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
			c.Check(c.Admin.Place(t.Context(), tap))
			c.Handle(tap)
			ids := []string{c.WriteOne("mail", "order.created", "1"), c.WriteOne("mail", "order.created", "late")}
			c.WriteOne("mail", "order.created", "dead")
			c.AwaitCount(outbox.StatusDispatched, 3)
			awaitAnswered(c, 3)

			refill := []string{"subs", "resend", "search", "--subscriber", "mail", "--from", "1h"}
			forget := append(slices.Clone(refill), "--forget-notes")
			if elsewhere {
				c.Jetmesh(exitOK, "--forget-notes and --inbox-url", refill...)
				c.Jetmesh(exitUsage, "--inbox-url", forget...)
				forget = append(forget, "--inbox-url", inbox.Config().ConnString())
			} else {
				c.Jetmesh(exitOK, "2 events have an inbox note", refill...)
			}
			awaitAnswered(c, 6)
			for round := 2; round <= 3; round++ {
				c.Jetmesh(exitOK, "warning: 1 event has a failure record", forget...)
				awaitAnswered(c, 3+3*round)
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
	c.Check(c.Admin.Place(t.Context(), tap))
	c.AwaitStatus(c.WriteOne("mail", "order.created", "1"), outbox.StatusDispatched)
	c.Jetmesh(exitOK, "warning: search is ordered", "subs", "resend", "search", "--subscriber", "mail", "--from", "1h")
}

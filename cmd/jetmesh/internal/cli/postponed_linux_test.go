//go:build full

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestPostponedEventsAreToldFromFailures(t *testing.T) {
	t.Parallel()
	o, _ := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	shipping := mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "broken" {
			return mesh.RetryAfter(time.Hour, errors.New("the carrier is down"))
		}
		return mesh.Postpone(time.Hour, errors.New("not paid yet"))
	})
	shipping.FairBy = "tenant" // so the real retry waits in its row too
	o.Handle(shipping)
	order := func(id string) mesh.Event {
		e := meshtest.Event("shipping")
		e.AggregateID = id
		return e
	}
	unpaid := o.Write(order("unpaid-1"), order("unpaid-2"))[0].Row.ID
	o.AwaitCount(outbox.StatusFailed, 2)

	shown := awaitScreen(t, "overview", "2 postponed, 0 retrying", "is postponed in shipping (2 events): not paid yet. The oldest has waited")
	if strings.Contains(shown, "failing") {
		t.Errorf("the overview reports a failure: %s", shown)
	}
	awaitScreen(t, "subs show shipping", "healthy", "2 postponed, 0 retrying")
	o.await("is postponed in shipping (2 events): not paid yet.", "overview")
	o.await(" healthy\n", "subs ls --health")
	o.await(`"state": "healthy"`, "subs ls --health -o json")
	awaitScreen(t, "events show "+unpaid, "status postponed why Postponed for ", "not paid yet")
	awaitScreen(t, "events summary", "postponed 2 0 0")
	awaitScreen(t, "trace "+unpaid+" --timeline", unpaid+" is postponed at shipping: not paid yet", "Z: postponed", "so far: not paid yet",
		"handler shipping postponed", "postponed; next attempt in")

	broken := o.Write(order("broken"))[0].Row.ID
	o.AwaitCount(outbox.StatusFailed, 3)
	awaitScreen(t, "overview", "2 postponed, 1 retrying", "is failing in shipping (1 retrying): the carrier is down.", "is postponed in shipping (2 events)")
	awaitScreen(t, "subs show shipping", "has 1 retrying event")
	awaitScreen(t, "events summary --errors", "2 postponed", "1 retrying")
	awaitScreen(t, "events ls --status retrying", unpaid+" postponed", broken+" retrying")
	if shown := awaitScreen(t, "events ls --status postponed", unpaid, "2 postponed at shipping"); strings.Contains(shown, broken) {
		t.Errorf("a failure is listed as postponed: %s", shown)
	}

	if out := o.expect(exitOK, " failed ", "", "events ls"); strings.Contains(out, "postponed") {
		t.Errorf("a pipe has a new word:\n%s", out)
	}
	var page client.EventPage
	if err := json.Unmarshal([]byte(o.expect(exitOK, unpaid, "", "events ls --status retrying -o json")), &page); err != nil || len(page.Items) != 3 {
		t.Fatalf("got %d events and error %v, want all 3", len(page.Items), err)
	}
	for _, e := range page.Items {
		postponed := e.WaitReason.Code == "postponed" && !e.WaitReason.Since.IsZero()
		if e.State != client.EventRetrying || postponed == (e.Id == broken) {
			t.Errorf("%s is %s, with the reason %+v", e.AggregateId, e.State, e.WaitReason)
		}
	}

	const skip = "events skip --subscriber shipping "
	o.expect(exitOK, "3 events would be skipped", "This includes 2 postponed events.", skip+"--dry-run")
	o.expect(exitOK, "3 events would be skipped", "add --postponed=false", skip+"--dry-run")
	o.expect(exitOK, "2 events would be skipped", "This includes 1 postponed event.", "events skip --dry-run "+unpaid+" "+broken)
	o.expect(exitOK, "1 skipped", "", skip+"--postponed=false --yes")
	o.AwaitStatus(broken, outbox.StatusSkipped)
	o.AwaitCount(outbox.StatusFailed, 2)
}

func TestTerminalSaysWaitingForHeldEventsAlsoInAPipe(t *testing.T) {
	t.Parallel()
	o, _ := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	reason := strings.Repeat("the books are closed ", 8) + "for good"
	ledger := mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New(reason))
	})
	o.Handle(ledger)
	e := meshtest.Event("ledger")
	e.AggregateType, e.AggregateID = "account", "7"
	written := o.Write(e, e)
	head, follower := written[0].Row.ID, written[1].Row.ID

	awaitScreen(t, "subs show ledger", "waiting for operator account/7: 1 behind event "+head)
	awaitScreen(t, "overview", "account/7 is waiting in ledger, behind an exhausted event.")
	awaitScreen(t, "trace "+follower+" --timeline", "waiting behind event "+head)
	o.await("account/7 is held in ledger.", "overview")

	found := false
	for line := range strings.Lines(o.expect(exitOK, "SUBSCRIBER", "", "events ls -o terminal")) {
		found = found || strings.HasPrefix(line, head) && strings.Contains(line, " exhausted ") && strings.Contains(line, reason)
	}
	if !found {
		t.Error("-o terminal has no whole line that says exhausted")
	}

	for _, word := range []string{"held", "blocked"} {
		o.expect(exitUsage, "", "Use --status waiting", "events ls --status "+word)
	}
	o.expect(exitUsage, "", `must be scheduled, waiting, running, retrying, exhausted, skipped or handled, not "exausted"`, "events ls --status exausted")
	o.expect(exitUsage, "", "must be retrying, exhausted or skipped", "events replay --yes --status exausted")
	o.expect(exitUsage, "", "use retrying", "events ls --status postponed,waiting")
}

func TestOrderedPostponedEventIsListedAsPostponedAndItsFollowerAsWaiting(t *testing.T) {
	t.Parallel()
	o, _ := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	shipping := mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Postpone(time.Hour, errors.New("not paid yet"))
	})
	o.Handle(shipping)
	written := o.Write(meshtest.Event("shipping"), meshtest.Event("shipping"))
	unpaid, follower := written[0].Row.ID, written[1].Row.ID

	awaitScreen(t, "events ls --status postponed", " postponed ")
	for status, want := range map[string][2]bool{"postponed": {true, false}, "waiting": {false, true}} {
		out := o.expect(exitOK, "", "", "events ls -o json --status "+status)
		if got := [2]bool{strings.Contains(out, `"id": "`+unpaid), strings.Contains(out, `"id": "`+follower)}; got != want || strings.Contains(out, `"state": "postponed"`) {
			t.Errorf("--status %s lists the event and its follower: %v, want %v\n%s", status, got, want, out)
		}
	}
	awaitScreen(t, "subs show shipping", "1 waiting", "1 postponed, 0 retrying")
	awaitScreen(t, "trace "+unpaid, "handler shipping postponed", "The request has other steps")
	o.expect(exitOK, "", "", "events skip --status postponed --yes --reason cancelled")
	o.AwaitStatus(unpaid, outbox.StatusSkipped)
}

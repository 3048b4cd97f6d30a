package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// failing runs a relay, and a handler of mail that gives up every event until mended is set.
func (o *operatedMesh) failing() (mended *atomic.Bool) {
	o.t.Helper()
	mended = new(atomic.Bool)
	o.Relay(outbox.RelayConfig{})
	o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if mended.Load() {
			return nil
		}
		return mesh.Permanent(fmt.Errorf("no \x1b[2J template"))
	}))
	return mended
}

// writeFailed writes events that fail, and waits until they have.
func (o *operatedMesh) writeFailed(n int) (ids []string) {
	o.t.Helper()
	return o.fail(slices.Repeat([]mesh.Event{meshtest.Event("mail")}, n))
}

// fail writes the events, and waits until they have failed.
func (o *operatedMesh) fail(events []mesh.Event) (ids []string) {
	o.t.Helper()
	for _, w := range o.Write(events...) {
		ids = append(ids, w.Row.ID)
	}
	for _, id := range ids {
		o.AwaitStatus(id, "failed")
	}
	return ids
}

// An event fails, is listed, shown and counted, replayed once its handler is mended, and told whole.
func TestEventsAreOperated(t *testing.T) {
	t.Parallel()
	o := operated(t)
	mended := o.failing()
	id := o.writeFailed(1)[0]
	o.await(id, "events ls --subscriber mail --status failed --since 1h")
	if page := answers[client.EventPage](o, exitOK, "events ls --subscriber mail --status failed"); len(page) != 1 || len(page[0].Items) != 1 || page[0].Items[0].Id != id || !strings.Contains(page[0].Items[0].ErrorMessage, "\x1b") {
		t.Errorf("want the failed event %s with its unescaped error, got %+v", id, page)
	}
	o.await(`no \x1b[2J template`, "events ls")
	if page := answers[client.EventPage](o, exitOK, "events ls --until 1h"); len(page) != 1 || len(page[0].Items) != 0 {
		t.Errorf("want no events older than an hour, got %+v", page)
	}
	o.await("mail", "events summary")
	if sums := answers[client.EventSummary](o, exitOK, "events summary --subscriber mail"); len(sums) != 1 || len(sums[0].Groups) != 1 || sums[0].Groups[0].Exhausted != 1 {
		t.Errorf("want one group with one exhausted event, got %+v", sums)
	}
	groups := answers[client.FailureGroupList](o, exitOK, "events summary --errors --type "+meshtest.Event("mail").Type)
	if len(groups) != 1 || len(groups[0].Groups) != 1 || groups[0].Groups[0].SampleId != id {
		t.Fatalf("want one group with the sample %s, got %+v", id, groups)
	}
	group := groups[0].Groups[0].Fingerprint
	o.expect(exitOK, group, "", "events summary --errors")
	o.expect(exitOK, id, "", "events ls --group "+group+" --status failed,skipped --subscriber mail,none --exhausted --sort failed --failed-since 1h")
	for _, line := range []string{"--exhausted=false", "--error-code other", "--status skipped,pending"} {
		if page := answers[client.EventPage](o, exitOK, "events ls "+line); len(page) != 1 || len(page[0].Items) != 0 {
			t.Errorf("%s: got %+v, want no events", line, page)
		}
	}
	o.expect(exitUsage, "", "sort", "events ls --sort latest")
	if shown := answers[eventDocument](o, exitOK, "events show "+id); len(shown) != 1 || shown[0].ETag == "" || shown[0].Status != "failed" || shown[0].RetryCount == 0 {
		t.Errorf("want one failed event with an ETag and retries, got %+v", shown)
	}
	o.expect(operate.ExitNotFound, "", "(not_found)\n  If another database wrote", "events show 00000000-0000-7000-8000-000000000000")
	o.expect(operate.ExitConflict, "", "precondition_failed", "events replay "+id+" --if-match other")

	mended.Store(true)
	o.expect(exitOK, "event "+id+" is ", "", "events replay "+id+" --reason", "template added")
	o.AwaitStatus(id, "dispatched")
	for _, action := range []string{"skip", "fail", "replay", "mark-handled"} {
		if p := o.problems(operate.ExitConflict, "events "+action+" "+id); len(p) != 1 || p[0].Code != "illegal_transition" || p[0].CurrentStatus != "dispatched" || p[0].Target != "event "+id {
			t.Errorf("%s: got %+v, want illegal_transition for the dispatched event %s", action, p, id)
		}
	}
	o.await("dispatched", "trace "+id)
	if told := answers[client.Trace](o, exitOK, "trace "+id); len(told) != 1 || len(told[0].Items) < 2 {
		t.Errorf("want a trace with at least 2 items, got %+v", told)
	}
	o.expect(operate.ExitNotFound, "", "(not_found)\n  If another database wrote", "trace nobody")
	if relays := answers[client.RelayList](o, exitOK, "relays"); len(relays) != 1 || len(relays[0].Items) != 1 || relays[0].Items[0].LeaseHolder == "" {
		t.Errorf("want one relay that holds the lease, got %+v", relays)
	}
	o.expect(exitOK, "OLDEST UNPUBLISHED", "", "relays")

	// One is done, one is refused.
	mended.Store(false)
	other := o.writeFailed(1)[0]
	mended.Store(true)
	o.expect(operate.ExitPartial, "event "+other, "event "+id, "events replay "+id+" "+other)
	o.AwaitStatus(other, "dispatched")

	raw := `{ "a":  1.50 }`
	written := answers[client.EventEnqueued](o, exitOK, "events enqueue --subscriber mail --type welcome --aggregate-type User --aggregate-id U-1 --payload", raw)
	if len(written) != 1 || written[0].Existing {
		t.Fatalf("want one new event, got %+v", written)
	}
	o.AwaitStatus(written[0].Record.Id, "dispatched")
	row, _ := o.Row(written[0].Record.Id)
	if string(row.Payload) != raw {
		t.Errorf("the payload is %q", row.Payload)
	}
}

// What the summary shows as one group is decided about by its name.
func TestFailureGroupsAreOperated(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	o := operated(t)
	o.failing()
	o.writeFailed(3)
	marked := o.writeFailed(1)[0]
	o.expect(exitOK, "is paused", "", "subs pause mail --until 1h") // else the retry that follows a manual failure changes the group
	o.expect(exitOK, "event "+marked, "", "events fail "+marked+" --error-code other")
	var mail, other client.FailureGroup
	meshtest.Await(t, "two groups", func() bool {
		list := answers[client.FailureGroupList](o, exitOK, "events summary --errors")[0].Groups
		if len(list) != 2 {
			return false
		}
		mail = list[0]
		other = list[1]
		return mail.Total == 3 && other.ErrorCode == "other"
	})
	o.expect(exitOK, "3 events would be skipped, 0 refused", "", "events skip --dry-run --group "+mail.Fingerprint)
	o.expect(exitOK, "4 events would be replayed, 0 refused", "", "events replay --dry-run --group "+mail.Fingerprint+" --group "+other.Fingerprint)
	o.expect(exitOK, "3 events would be marked dispatched", "", "events mark-handled --dry-run --exhausted --type "+mail.EventType)
	o.expect(exitOK, "1 event would be marked failed", "", "events fail --dry-run --last-error-code other --error-code manual")
	o.expect(exitOK, "3 dead letters would be removed", "", "dead discard --dry-run --group "+mail.Fingerprint)
	o.expect(exitUsage, "", "filter.fingerprint", "events skip --yes --group x")
	o.expect(exitOK, "3 skipped, 0 refused", "", "events skip --yes --subscriber mail,none --group "+mail.Fingerprint+" --error-code "+mail.ErrorCode+" --failed-since 1h")
	o.AwaitCount("skipped", 3)
	o.AwaitStatus(marked, "failed")
}

func TestSubscriptionsArePausedAndCompleted(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.failing()
	meshtest.Await(t, "the subscription to be there", func() bool {
		_, out, _ := runCommand(t, "__complete", "subs", "pause", "")
		return strings.Contains(out, "mail")
	})
	o.expect(exitOK, "subscription mail is paused until ", "", "subs pause mail --until 90m --reason maintenance")
	if sub := answers[client.Subscription](o, exitOK, "subs pause mail --until 2h"); len(sub) != 1 || !sub[0].Paused {
		t.Errorf("want one paused subscription, got %+v", sub)
	}
	if list := answers[client.SubscriptionList](o, exitOK, "subs ls"); len(list) != 1 || len(list[0].Items) != 1 || !list[0].Items[0].Paused {
		t.Errorf("want one paused subscription, got %+v", list)
	}
	o.expect(exitOK, "paused until ", "", "subs ls")
	o.expect(exitOK, "state      paused until ", "", "subs show mail")
	o.expect(operate.ExitNotFound, "", "nobody", "subs show nobody")
	o.expect(exitOK, "subscription mail was resumed", "", "subs resume mail")
	o.expect(operate.ExitNotFound, "", "subscription nobody", "subs resume nobody")
	for _, line := range []string{"events ls --subscriber", "events replay --subscriber", "dead ls --subscription", "subs pause"} {
		o.awaitCompletion("mail\n:4", line)
	}
}

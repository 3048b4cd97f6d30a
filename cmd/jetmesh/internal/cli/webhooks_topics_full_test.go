//go:build full

package cli

import (
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (o *operatedMesh) publishOrder(eventType string) (id string) {
	o.t.Helper()
	if err := o.Pool.QueryRow(o.t.Context(), `select mesh.publish($1, 'order', 'O-1', '{}') ->> 'id'`, eventType).Scan(&id); err != nil {
		o.t.Fatal(err)
	}
	return id
}

func TestChangeOfFiltersNamesItsEffects(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	id, _ := o.createHook("--url http://127.0.0.1 --subscriber orders --type order.paid --match region=eu --match tier=gold")
	update := "webhooks update " + id
	for _, step := range [][2]string{{"--match region=us", "filter on tier is removed"}, {"--match Tenant=acme --match region=us", "set tenant"}} {
		flags, want := step[0], step[1]
		if _, _, errs := runCommand(t, strings.Fields(update+" "+flags)...); !strings.Contains(errs, want) {
			t.Errorf("%s: got %q; want %q", flags, errs, want)
		}
	}
}

func TestCommaInAFilterIsWarnedOf(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	for _, filter := range []string{"region=eu,us", "region=eu,tier=gold"} {
		o.expect(exitOK, "was created", "a comma separates nothing", "webhooks create --name n --url http://127.0.0.1 --match "+filter)
	}
}

func TestShowCountsTheEventsThatWaitWithoutAProcess(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	o.Relay(outbox.RelayConfig{})
	id, _ := o.createHook("--url http://127.0.0.1 --subscriber orders")
	o.expect(exitOK, "", "", "webhooks disable "+id)
	for _, written := range o.Write(meshtest.Event("orders"), meshtest.Event("orders")) {
		o.AwaitStatus(written.Row.ID, outbox.StatusDispatched)
	}
	o.expect(exitOK, "2 events", "", "webhooks show "+id)
}

func TestReplayLeavesOutErasedEvents(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	o.Relay(outbox.RelayConfig{})
	id, _ := o.createHook("--url http://127.0.0.1 --subscriber orders")
	erased := meshtest.Event("orders")
	erased.AggregateID = "forgotten"
	all := o.Write(erased, meshtest.Event("orders"))
	o.AwaitCount(outbox.StatusDispatched, 2)
	eraser := admin.Eraser{DB: o.Pool, Mesh: must(mesh.New(o.NC, mesh.Config{Logger: o.Log}))(t), By: "ann", SkipUnfinished: true}
	must(eraser.Erase(t.Context(), erased.AggregateType, erased.AggregateID))(t)
	o.expect(exitOK, "", "", "webhooks resend "+id+" --since 1h --yes")
	if _, _, errs := runCommand(t, "webhooks", "resend", id, all[0].Row.ID); !strings.Contains(errs, "was erased") {
		t.Errorf("redeliver: got %q; want that the payload was erased", errs)
	}
}

func TestSecondTenantIsRefused(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	const create = "webhooks create --name n --url http://127.0.0.1 "
	for _, line := range []string{create + "--tenant a --tenant b", create + "--owner a --owner b", "token create --name n --tenant a --tenant b"} {
		o.expect(exitUsage, "", "takes one value", line)
	}
	o.expect(exitOK, "was created", "", create+"--tenant a --tenant a")
}

func TestReplayCountsPublishedEventsWithoutACopy(t *testing.T) {
	t.Parallel()
	o := operatedWithHooks(t)
	o.Relay(outbox.RelayConfig{})
	for _, eventType := range []string{"order.placed", "order.placed", "order.paid"} {
		o.publishOrder(eventType)
	}
	meshtest.Await(t, "the events to be numbered", func() bool {
		const age = `update mesh.topic_event set created_at = now() - interval '10 min', numbered_at = now() - interval '10 min' where position is not null`
		return must(o.Pool.Exec(t.Context(), age))(t).RowsAffected() == 3
	})
	id, _ := o.createHook("--url http://127.0.0.1 --topic order.placed")
	o.publishOrder("order.placed")
	replay := "webhooks resend " + id + " --since 1h "
	o.await("1 event would be replayed", replay+"--dry-run")
	o.expect(exitOK, `"withoutCopy": 2`, "", replay+"--dry-run -o json")
	for _, flags := range []string{"--dry-run", "--dry-run --all-outboxes", "--yes --detach", "--yes --detach --all-outboxes"} {
		o.expect(exitOK, "", "Left out: 2 published events", replay+flags)
	}
	if out := o.expect(exitOK, "", "", "webhooks resend "+id+" --since 5m --dry-run -o json"); strings.Contains(out, "withoutCopy") {
		t.Errorf("got %s; want nothing left out of a later period", out)
	}
}

func TestRedeliverFindsAPublishersIDInAnotherOutbox(t *testing.T) {
	t.Parallel()
	billing := operated(t, func(cfg *admin.Config) { cfg.OutboxName = "billing" })
	shop := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), billing.NC), func(cfg *admin.Config) { cfg.Webhooks = reachesLoopback })
	id, _ := shop.createHook("--url http://127.0.0.1 --topic order.placed")
	billing.Relay(outbox.RelayConfig{})
	published := billing.publishOrder("order.placed")
	meshtest.Await(t, "the copy to be sent, and shop to know billing", func() bool {
		_, _, errs := runCommand(t, "events", "skip", "--subscriber", "nobody", "--dry-run")
		sent := must(billing.Pool.Exec(t.Context(), `select from mesh.outbox where published_at is not null`))(t)
		return sent.RowsAffected() == 1 && strings.Contains(errs, "billing")
	})
	shop.expect(exitOK, "is queued", "is in outbox billing", "webhooks resend "+id+" "+published)
}

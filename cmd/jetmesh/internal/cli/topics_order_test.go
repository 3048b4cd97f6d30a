//go:build full

package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestHistoryThatWouldFollowNewerEventsIsWithheldUntilAnOperatorDecides(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)))
	roles.As(o.Env, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	setVariable(t, "JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	setVariable(t, "JETMESH_NATS_URL", roles.URL(mesh.RoleAdmin))
	services := roles.As(o.Env, mesh.RoleHandler)
	subscriber := func(name, eventType string, from mesh.From) mesh.Subscription {
		s := mesh.Handle(mesh.Topic[struct{}]{Type: eventType}.Subscriber(name, from), func(context.Context, mesh.Delivery[struct{}]) error { return nil })
		s.Unordered = name == "unordered"
		return s
	}
	var first []mesh.Subscription
	for _, name := range []string{"view", "from-now", "unordered", "unrelated", "by-operator", "accepting"} {
		first = append(first, subscriber(name, "order.cancelled", mesh.FromOldest))
	}
	_, stop := services.Handle(first...)
	must(o.Pool.Exec(t.Context(), `select mesh.publish('invoice.sent', 'invoice', 'O-1', '{}')`))(t)
	publish := func(eventType, order string) {
		must(o.Pool.Exec(t.Context(), `select mesh.publish($1, 'order', $2, '{}')`, eventType, order))(t)
	}
	publish("order.noted", "O-2")
	publish("order.moved", "O-1")
	publish("order.cancelled", "O-1")
	publish("order.noted", "O-1")
	o.AwaitCount(outbox.StatusDispatched, len(first))
	m := o.admin.Service.Mesh
	meshtest.Await(t, "the relay's report", func() bool {
		reports, _ := subscribers.Open(m.JetStream(), m.Names).Reports(t.Context())
		return len(reports) == 1 && reports[0].Types["order.cancelled"].Kept == 1
	})

	file := shape.File{Service: "shop"}
	added := []mesh.Subscription{subscriber("new", "order.cancelled", mesh.FromOldest)}
	for _, c := range []struct {
		name, eventType string
		from            mesh.From
	}{
		{"view", "order.moved", mesh.FromOldest}, {"from-now", "order.moved", mesh.FromNow}, {"unordered", "order.moved", mesh.FromOldest},
		{"unrelated", "invoice.sent", mesh.FromOldest}, {"new", "order.moved", mesh.FromOldest},
	} {
		added = append(added, subscriber(c.name, c.eventType, c.from))
		reader := shape.Reader{Type: c.eventType, Consumer: c.name, Subscription: c.name, Ignores: true, From: shape.FromOldest}
		if c.from == mesh.FromNow {
			reader.From = shape.FromNow
		}
		file.Readers = append(file.Readers, reader,
			shape.Reader{Type: "order.cancelled", Consumer: c.name, Subscription: c.name, Ignores: true, From: shape.FromOldest})
	}
	out := o.expect(exitOK, "order.moved: view is ordered", "", "contracts check --strict", contractsFile(t, file))
	if strings.Count(out, "is ordered") != 1 {
		t.Errorf("want one warning:\n%s", out)
	}

	stop()
	for _, name := range []string{"accepting", "by-operator"} {
		added = append(added, mesh.Handle(mesh.RawRoute(name, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	}
	added = append(added, subscriber("unrelated", "order.noted", mesh.FromOldest)) // no event of its aggregates is newer
	services.Handle(append(first, added...)...)
	for _, name := range []string{"accepting", "by-operator"} {
		o.expect(exitOK, "Warning: it is ordered", "", "topics subscribe "+name+" order.moved --from oldest")
	}
	named := func() (consumers []string) {
		_, out, _ := runCommand(t, "overview", "-o", "json")
		for _, c := range documents[client.Overview](t, out)[0].Causes {
			if c.ErrorCode == "topic_late_history" {
				consumers = append(consumers, c.Consumer)
			}
		}
		slices.Sort(consumers)
		return consumers
	}
	withheld := []string{"accepting", "by-operator", "view"}
	meshtest.Await(t, "the overview to name the three", func() bool { return slices.Equal(named(), withheld) })
	o.await("the history of order.moved is withheld", "doctor")
	awaitCopies := func(consumer, eventType string, want int) {
		t.Helper()
		meshtest.Await(t, fmt.Sprint(want, " handled events for ", consumer), func() (done bool) {
			const query = `select count(*) = $3 from mesh.outbox where (consumer, event_type, status) = ($1, $2, 'dispatched')`
			return o.Pool.QueryRow(t.Context(), query, consumer, eventType, want).Scan(&done) == nil && done
		})
	}
	awaitCopies("unrelated", "order.noted", 2)
	publish("order.moved", "O-3")
	awaitCopies("unordered", "order.moved", 2)
	for _, name := range withheld {
		awaitCopies(name, "order.moved", 1)
	}
	must(o.Pool.Exec(t.Context(), `delete from mesh.outbox where consumer = 'accepting'`))(t) // as a purge does

	o.expect(exitOK, "", "", "topics rebuild view --from oldest --yes --force")
	o.expect(exitOK, "", "", "subs resume view --yes")
	o.expect(exitOK, "subscribes to", "", "topics subscribe by-operator order.moved --from now")
	o.expect(exitOK, "subscribes to", "", "topics subscribe accepting order.moved --from oldest --any-order")
	meshtest.Await(t, "the end of the alerts", func() bool { return len(named()) == 0 })
	publish("order.moved", "O-4")
	for name, want := range map[string]string{"view": "O-3 O-1 O-3 O-4", "by-operator": "O-3 O-4", "accepting": "O-1 O-4"} {
		awaitCopies(name, "order.moved", len(strings.Fields(want)))
		var got string
		const query = `select string_agg(aggregate_id, ' ' order by seq) from mesh.outbox where consumer = $1 and event_type = 'order.moved'`
		if err := o.Pool.QueryRow(t.Context(), query, name).Scan(&got); err != nil || got != want {
			t.Errorf("%s has got %s (%v), want %s", name, got, err, want)
		}
	}
}

//go:build full

package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/testkit/logtest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestTopicAddedToAnOrderedSubscriberIsNamedBeforeAndAfterTheDeploy(t *testing.T) {
	t.Parallel()
	roles := meshtest.StartRoles(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin)))
	roles.As(o.Env, mesh.RoleRelay).Relay(outbox.RelayConfig{})
	setVariable(t, "JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	setVariable(t, "JETMESH_NATS_URL", roles.URL(mesh.RoleAdmin))
	var log logtest.Log
	services := roles.As(o.Env, mesh.RoleHandler)
	services.Log = zerolog.New(&log)
	subscriber := func(name, eventType string, from mesh.From) mesh.Subscription {
		s := mesh.Handle(mesh.Topic[struct{}]{Type: eventType}.Subscriber(name, from), func(context.Context, mesh.Delivery[struct{}]) error { return nil })
		s.Unordered = name == "unordered"
		return s
	}
	var first []mesh.Subscription
	for _, name := range []string{"view", "from-now", "unordered", "unrelated", "by-operator"} {
		first = append(first, subscriber(name, "order.cancelled", mesh.FromOldest))
	}
	_, stop := services.Handle(first...)
	must(o.Pool.Exec(t.Context(), `select mesh.publish('invoice.sent', 'invoice', 'O-1', '{}')`))(t)
	o.publishOrder("order.moved")
	o.publishOrder("order.cancelled")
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
	services.Handle(append(first, added...)...)
	meshtest.Await(t, "the warning", func() bool { return log.Has("view", "gets a new type's history after newer events") })
	o.expect(exitOK, "Warning: it is ordered", "", "topics subscribe by-operator order.moved --from oldest")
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
	meshtest.Await(t, "the overview to name both", func() bool { return slices.Contains(named(), "by-operator") })
	if got := named(); !slices.Equal(got, []string{"by-operator", "view"}) {
		t.Errorf("the overview names %q", got)
	}
	o.await("got the history of order.moved", "doctor")

	o.expect(exitOK, "", "", "topics rebuild view --from oldest --yes --force")
	meshtest.Await(t, "the rebuild to end the warning", func() bool { return !slices.Contains(named(), "view") })
}

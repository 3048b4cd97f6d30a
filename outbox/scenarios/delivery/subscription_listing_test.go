//go:build full

package delivery

import (
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

// A listing names every subscription of the mesh, and every relay would ask for it: it comes only when there is news.
func TestRelayListsSubscriptionsOnlyWhenTheyChange(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	fixture.Own(t, env, "orders")
	env.Relay(outbox.RelayConfig{MaxLag: 2})
	id := env.Write(meshtest.Event("mails"))[0].Row.ID // nobody's yet
	env.Write(fixture.Events("orders", 3)...)
	meshtest.Await(t, "an event that nobody takes, and two that are published", func() bool {
		return env.Count(outbox.StatusDispatching) == 2 && scan[int](t, env, `select count(*) from mesh.outbox where tracked_status = 'pending'`) == 2
	})
	requests, err := env.NC.SubscribeSync("$JS.API.>")
	if err != nil {
		t.Fatal(err)
	}
	if err := env.NC.Flush(); err != nil {
		t.Fatal(err)
	}
	var asked []string
	for looks := 0; looks < 8; {
		msg, err := requests.NextMsg(meshtest.Patience)
		if err != nil {
			t.Fatal(err)
		}
		subject := strings.TrimPrefix(msg.Subject, "$JS.API.")
		switch {
		case subject == "STREAM.INFO.MESH_EVENTS":
			looks++
		case strings.HasPrefix(subject, "CONSUMER.") && strings.Contains(subject, "MESH_EVENTS"):
			asked = append(asked, subject)
		}
	}
	if err := requests.Unsubscribe(); err != nil {
		t.Fatal(err)
	}
	for _, subject := range asked {
		if subject != "CONSUMER.INFO.MESH_EVENTS.own_orders" { // which lags
			t.Errorf("asked for %s", subject)
		}
	}
	// A durable that takes the place of another is found, too.
	m := env.NewMesh()
	if _, err := engine.Of(m).Registry.RefilterSubscription(t.Context(), "orders", []string{"orders", "mails"}, meshtype.RefilterOptions{}); err != nil {
		t.Fatal(err)
	}
	var s fixture.Sink
	both := s.On("mails")
	both.Name = "orders"
	env.Handle(both, s.On("orders"))
	env.AwaitStatus(id, outbox.StatusDispatched)
	env.AwaitCount(outbox.StatusDispatched, 4)
}

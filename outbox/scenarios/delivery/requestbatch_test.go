//go:build full

package delivery

import (
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/outbox"
)

func TestHandlersRelayAndListsObeyMaxRequestBatch(t *testing.T) {
	t.Parallel()
	_, nc := natstest.StartSmallBatches(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	var s fixture.Sink
	m, _ := env.Handle(s.On("orders"))
	_, stop := env.Relay(outbox.RelayConfig{})
	const n = 20
	for range n {
		env.Write(meshtest.Event("orders"))
	}
	env.AwaitCount(outbox.StatusDispatched, n)
	stop()

	source := streamread.Source{JS: m.JetStream(), Stream: m.Names.EventsStream(), Subject: m.Names.EventSubject("listed", "x")}
	for range n {
		if _, err := source.JS.Publish(t.Context(), source.Subject, nil); err != nil {
			t.Fatal(err)
		}
	}
	listed := 0
	if err := source.All(t.Context(), func(*streamread.Message) bool { listed++; return true }); err != nil || listed != n {
		t.Errorf("listed %d of %d: %v", listed, n, err)
	}
}

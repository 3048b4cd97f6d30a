package outbox_test

import (
	"testing"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/outbox"
)

// published leaves events of a consumer in the stream that nobody has handled.
func published(t *testing.T, env *meshtest.Env, consumer string, n int) {
	t.Helper()
	own(t, env, consumer)
	env.Write(events(consumer, n)...)
	env.AwaitCount(outbox.StatusDispatching, n)
}

func TestPurgedMessagesComeBackFromTheRows(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	relay, _ := env.Relay(outbox.RelayConfig{})
	published(t, env, "orders", 20)
	if err := relayJetStream(t, env.NC).PurgeStream("MESH_EVENTS"); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the rows to be published again", func() bool { return relay.Stats().Republished >= 20 })
	var s sink
	env.Handle(s.on("orders"))
	env.AwaitCount(outbox.StatusDispatched, 20)
	if len(s.twice()) > 0 {
		t.Errorf("twice %v", s.twice())
	}
}

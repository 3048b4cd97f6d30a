package outbox_test

import (
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestPurgedMessagesComeBackFromTheRows(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	relay, _ := env.Relay(outbox.RelayConfig{})
	fixture.LeaveInStream(t, env, "orders", 20)
	if err := fixture.RelayJetStream(t, env.NC).PurgeStream("MESH_EVENTS"); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the rows to be published again", func() bool { return relay.Stats().Republished >= 20 })
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.AwaitCount(outbox.StatusDispatched, 20)
	if len(s.Twice()) > 0 {
		t.Errorf("twice %v", s.Twice())
	}
}

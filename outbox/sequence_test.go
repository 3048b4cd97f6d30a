package outbox_test

import (
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The sequence is set back below rows that exist, as in a copy of the database that lacks its value.
func TestWritersThatMeetTheNumbersOfOthersAreToldAndHelped(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Handle((&fixture.Sink{}).On("orders"))
	env.Write(fixture.Events("orders", 50)...)
	set := func() { exec(t, env, `select setval('mesh.outbox_seq_seq', 10)`) }
	set()
	for _, event := range []mesh.Event{meshtest.Event("orders"), fixture.Keyed("new")} {
		if err := fixture.Write(t.Context(), env.Pool, event); err == nil || !strings.Contains(err.Error(), "sequence of mesh.outbox was reset") {
			t.Errorf("the writer was told %v", err)
		}
	}
	relay, _ := env.Relay(outbox.RelayConfig{})
	written := 50
	for _, when := range []string{"when the relay begins", "while it works"} {
		meshtest.Await(t, "writes to succeed "+when, func() bool { return fixture.Write(t.Context(), env.Pool, meshtest.Event("orders")) == nil })
		written++
		env.AwaitCount(outbox.StatusDispatched, written)
		meshtest.Await(t, "the relay", func() bool { return relay.Stats().Active })
		set()
	}
}

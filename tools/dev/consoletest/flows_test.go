//go:build full

package consoletest

import (
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/flowshop"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestFlowsNameTheParticipantThatHoldsThemUp(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	shop := flowshop.Open(t, env)
	shop.Waiting("O-1")
	failing := shop.Failing("O-2")
	env.AwaitCount(outbox.StatusFailed, 1)
	m := env.NewMesh()
	if _, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "depot", time.Now().Add(time.Hour), ""); err != nil {
		t.Fatal(err)
	}
	paused := shop.Started("O-3")

	b := newTab(t, serve(t, env).base, desk)
	b.open("/flows")
	b.shows("a.group", "O-3 depot is paused, waiting")
	b.shows("a.group", "O-2 request exhausted, waiting")
	b.shows("a.group", "O-1 waiting")
	b.open("/flows/" + failing)
	b.shows(".flow-text", "Its request to payments is exhausted.")
	b.open("/flows/" + paused)
	b.shows(".flow-text", "The subscriber depot is paused until")
	b.shows(".flow-request", "Resume subscriber depot.")

	if _, err := engine.Of(m).Registry.ResumeSubscription(t.Context(), "depot"); err != nil {
		t.Fatal(err)
	}
	b.sees("Done at")
}

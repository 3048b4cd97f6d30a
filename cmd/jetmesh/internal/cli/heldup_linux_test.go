//go:build full

package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/flowshop"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestScriptResumesARebuildOnlyWithYes(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	placed := mesh.Topic[struct{}]{Type: "order.placed", AggregateType: "order"}
	o.Handle(mesh.Handle(placed.Subscriber("loyalty", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error { return nil }))
	must(o.Pool.Exec(t.Context(), `select mesh.publish('order.placed', 'order', 'O-1', '{}')`))(t)
	o.AwaitCount(outbox.StatusDispatched, 1)
	op := topics.Operator{Mesh: o.NewMesh(), DB: o.Pool}
	meshtest.Await(t, "the rebuild", func() bool { // it needs the relay's first report
		_, err := op.Rebuild(t.Context(), "loyalty", mesh.FromOldest, topics.RebuildOptions{})
		return err == nil
	})
	o.expect(operate.ExitConflict, "", "give --yes", "subs resume loyalty")
	o.expect(exitOK, "was resumed", "", "subs resume loyalty --yes")
	o.AwaitCount(outbox.StatusDispatched, 2)
}

func TestFlowsShowWhatHoldsThemUp(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	shop := flowshop.Open(t, o.Env)
	waiting := shop.Waiting("O-1")
	shop.Failing("O-2")
	o.AwaitCount(outbox.StatusFailed, 1)
	o.expect(exitOK, "is paused", "", "subs pause depot --until 1h")
	paused := shop.Started("O-3")
	awaitScreen(t, "sagas show "+paused, "held up The subscriber depot is paused", "Resume subscriber depot.")
	if shown := onScreen(t, "sagas flows"); strings.Count(shown, "held up") != 2 || !strings.Contains(shown, "running") {
		t.Errorf("want two flows that are held up, and a running one, got %s", shown)
	}
	o.expect(exitOK, "Its request to payments is exhausted.", "", "sagas flows --aggregate-id O-2")

	must(engine.Of(o.NewMesh()).Registry.PauseSubscription(t.Context(), "flow-ship-order", time.Now().Add(time.Hour), ""))(t)
	awaitScreen(t, "sagas show "+waiting, "The subscriber flow-ship-order is paused", "Resume subscriber flow-ship-order")
}

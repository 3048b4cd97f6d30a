//go:build full

package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEventsCancelFreesAHangingSubscriber(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	m := must(mesh.New(o.NC, mesh.Config{DrainTimeout: time.Second, Logger: o.Log}))(t)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "hangs" {
			<-ctx.Done()
		}
		return ctx.Err()
	})
	sub.Concurrency = 1
	m.Handle(sub)
	o.Run("mail", engine.Of(m).Run)
	o.Relay(outbox.RelayConfig{})
	e := meshtest.Event("mail")
	e.AggregateID = "hangs"
	written := o.Write(e, meshtest.Event("mail"))
	hung, next := written[0].Row.ID, written[1].Row.ID
	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs show mail"+flags, hung, "slots 1 of 1 busy", "no run has ended")
		if out := o.expect(exitOK, "mail", "", "subs show mail"+flags); strings.Contains(out, "busy") {
			t.Errorf("a pipe gets more than it did:\n%s", out)
		}
	}
	o.expect(exitUsage, "", "either --retry or --skip", "events cancel "+hung)
	o.expect(operate.ExitConflict, "", "no process reports a running handler", "events cancel --skip "+next)
	o.expect(exitOK, "The event is skipped.", "", "events cancel --skip "+hung)
	o.AwaitStatus(next, outbox.StatusDispatched)
	o.AwaitStatus(hung, outbox.StatusSkipped)
}

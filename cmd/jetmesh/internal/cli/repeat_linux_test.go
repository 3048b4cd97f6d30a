//go:build full

package cli

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestDroppedRepeatIsShownAsOne(t *testing.T) {
	t.Parallel()
	o, _ := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	o.Handle(outbox.Handle(outbox.New(o.Pool), mesh.RawRoute("billing", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	e := meshtest.Event("billing")
	e.IdempotencyKey = "order-placed:1"
	first := o.Write(e)[0].Row.ID
	o.AwaitCount(outbox.StatusDispatched, 1)
	must(o.Pool.Exec(t.Context(), `delete from mesh.outbox`))(t)
	repeat := o.Write(e)[0].Row.ID

	want := "dropped as a repeat of " + first
	o.await(want, "events show "+repeat)
	o.await(want, "events show -o json "+repeat)
	o.await(want, "trace "+repeat)
	o.await(`"repeatOf"`, "trace -o json "+repeat)
	awaitScreen(t, "trace "+repeat, want)
}

package cli

import (
	"context"
	"errors"
	"testing"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOperatorRunsPausesAndRemovesRecurringEvents(t *testing.T) {
	t.Parallel()
	o := operated(t)
	setVariable(t, "JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	o.Relay(outbox.RelayConfig{})
	route := mesh.Route[int]{Consumer: "reports", Type: "report.due", AggregateType: "report"}
	o.Handle(mesh.Handle(route, func(context.Context, mesh.Delivery[int]) error { return nil }),
		outbox.New(o.Pool).Recur(outbox.Recurring{Name: "leap", Cron: "0 3 29 2 *", Zone: "Europe/Berlin", Event: route.New("sales", 1)}))
	if _, err := o.Pool.Exec(t.Context(), `select mesh.recur('typo', null, 'a', 'a', '1', '1', cron => '0 25 * * *')`); err != nil {
		t.Fatal(err)
	}
	o.await("wrong", "recurring ls")
	t.Log(o.expect(exitOK, "0 3 29 2 * Europe/Berlin", "", "recurring ls --all --limit 1"))
	t.Log(o.expect(exitOK, `cron "0 25 * * *" is wrong`, "", "recurring show typo"))
	o.await("recurring event typo makes no events", "overview")
	o.await("recurring event typo makes no events", "doctor")
	if _, err := o.Pool.Exec(t.Context(), `select mesh.recur('odd', null, 'a', 'a', '1', '1', cron => '0 9 1-7 * */7')`); err != nil {
		t.Fatal(err)
	}
	o.await("recurring event odd has the misleading expression", "doctor")

	o.expect(exitOK, "leap is paused", "", "recurring pause leap")
	ran := answers[client.RecurringEvent](o, exitOK, "recurring run leap")[0]
	if !ran.Paused || !ran.NextAt.IsZero() || ran.LastAt.IsZero() || ran.DeclaredBy != "code" {
		t.Errorf("after a run during a pause: %+v", ran)
	}
	o.expect(exitOK, "handled", "", "events wait "+ran.LastEventId)
	o.expect(exitOK, "leap is next due 20", "", "recurring resume leap")
	o.expect(5, "", "a running process declares", "recurring rm leap")
	o.expect(exitOK, "typo was removed", "", "recurring rm typo")
	o.expect(3, "", "no such recurring event", "recurring pause typo")
	o.expect(exitOK, "removeRecurringEvent", "", "audit ls")
}

func TestEventsWaitHasAnExitCodeForEachResult(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	o.Handle(
		mesh.Handle(mesh.RawRoute("broken", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) }),
		mesh.Tap("audit", mesh.Handle(mesh.RawRoute("tapped", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })))
	write := func(consumer string) string { return o.Write(meshtest.Event(consumer))[0].Row.ID }
	var published string
	if err := o.Pool.QueryRow(t.Context(), `select mesh.publish('unread', 'a', '1', '1') ->> 'id'`).Scan(&published); err != nil {
		t.Fatal(err)
	}
	broken := write("broken")
	t.Log(o.expect(10, "handler_error", "is exhausted", "events wait "+broken))
	o.expect(exitOK, "skipped", "", "events skip "+broken)
	o.expect(11, "skipped", "was skipped", "events wait "+broken)
	o.expect(13, "taps-only", "only taps", "events wait "+write("tapped"))
	o.expect(14, "waiting", "still waiting", "events wait --timeout 1ms "+write("absent"))
	o.expect(12, "", "has no subscriber", "events wait "+published)
	o.expect(3, "", "cancelled or purged", "events wait "+uuid.NewString())
	o.expect(exitUsage, "", "was written for broken", "events wait --subscriber mail "+broken)
}

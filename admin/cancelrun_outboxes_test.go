//go:build full

package admin_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestCancelEndsOnlyItsRunAmongSeveralProcessesAndOutboxes(t *testing.T) {
	t.Parallel()
	servers, _ := servedOutboxes(t, "shop", "billing")
	shop, billing := servers[0], servers[1]
	billing.awaitToken(shop.rootID())
	var runs runLog
	var ids []string
	for i, s := range []*server{shop, billing, billing} { // each process has one slot, which its first event takes
		sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			if runs.start(d.ID) {
				select {
				case <-ctx.Done():
				case <-t.Context().Done():
				}
			}
			return ctx.Err()
		})
		sub.Concurrency = 1
		sub.MaxAttempts = 1
		sub.Timeout = time.Hour
		shop.env.Handle(sub)
		ids = append(ids, s.env.Write(meshtest.Separate("mail"))[0].Row.ID)
		meshtest.Await(t, "the event to hang", func() bool { return len(runs.all()) == i+1 })
	}
	instances := map[string]string{}
	meshtest.Await(t, "three runs to be reported", func() bool {
		for _, run := range decoded[client.Subscription](shop, "GET", "/subscriptions/mail", "").Running {
			instances[run.EventId] = run.Instance
		}
		return len(instances) == 3
	})
	cancel := func(at *server, id, route string) {
		t.Helper()
		got := decoded[client.CancelledRun](at, "POST", "/events/"+id+route, `{"reason":"it hangs"}`)
		if got.Run.EventId != id || got.Run.Instance != instances[id] {
			t.Fatalf("%s: got %+v, want the run in %s", route, got, instances[id])
		}
	}

	if r := shop.ask("POST", base+"/events/"+ids[1]+"/cancel-and-skip", `{}`); r.status != 404 {
		t.Errorf("got %s, want 404 from the outbox that cannot skip the event", r)
	}
	shop.awaitOutbox("billing", adminIs(client.OutboxAdminRunning))
	cancel(shop, ids[1], "/cancel-and-skip?outbox=billing")
	billing.env.AwaitStatus(ids[1], outbox.StatusSkipped)

	cancel(billing, ids[0], "/cancel")
	if row := shop.env.AwaitStatus(ids[0], outbox.StatusDispatched); row.RetryCount != 0 {
		t.Errorf("the retried event has %d failures", row.RetryCount)
	}
	if got, want := runs.all(), append(slices.Clone(ids), ids[0]); !slices.Equal(got, want) {
		t.Errorf("the runs were %v, want %v", got, want)
	}
	meshtest.Await(t, "the third run to be the only one", func() bool {
		running := decoded[client.Subscription](shop, "GET", "/subscriptions/mail", "").Running
		return len(running) == 1 && running[0].EventId == ids[2]
	})
}

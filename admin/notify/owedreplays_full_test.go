//go:build full

package notify_test

import (
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/owedreplay"
	hooks "jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

func TestOwedReplayIsReportedUntilItIsDeclined(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	ctx, hook, c := t.Context(), newReceiver(t, nil), new(clock)
	n, _ := start(t, notify.Config{Mesh: m, HTTP: httpClient(t)}, c.drive)
	create(t, n, notify.Rule{Source: notify.SourceSubscriptionUnhealthy, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	e := must(endpoints.NewRegistry(m).Create(ctx, endpoints.Endpoint{Name: "warehouse", Settings: hooks.Endpoint{URL: hook.URL, Signing: new(false)}}, "test"))
	for range 2 {
		c.skip(10 * time.Minute)
		again(t, n.Survey)
	}
	calm(t, m, n)
	if alerts := hook.alerts(); len(alerts) > 0 {
		t.Fatalf("an endpoint that is owed nothing raised %+v", alerts)
	}

	store := owedreplay.Of(m)
	must(0, store.Add(ctx, &e, hooks.State{}))
	contains(t, awaitAlert(t, n, c, hook, "endpoint warehouse needs attention"), must(store.List(ctx))[0].Command(), "jetmesh recover --decline-replays")
	must(store.Decline(ctx))
	awaitAlert(t, n, c, hook, "Resolved: endpoint warehouse")
}

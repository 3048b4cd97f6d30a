package admin

import (
	"encoding/json"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestEachOutboxConvertsItsSharedGaps(t *testing.T) {
	t.Parallel()
	shop, ctx := newJobsOutbox(t, meshtest.New(t)), t.Context()
	billing := shop.besideIt()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m := shop.NewMesh()
	var list []endpoints.Endpoint
	for _, consumer := range []string{"orders", "invoices"} {
		settings := webhook.Endpoint{URL: "https://example.com/hook", Secrets: []webhook.Secret{{Value: "a secret of the tests"}}}
		e, err := endpoints.NewRegistry(m).Create(ctx, endpoints.Endpoint{Name: consumer, Consumers: []string{consumer}, Settings: settings}, "ann")
		must(err)
		list = append(list, e)
	}
	orders, invoices := endpoints.SubscriptionOf(list[0].ID), endpoints.SubscriptionOf(list[1].ID)
	since, until := list[0].CreatedAt.Add(-time.Hour), list[1].CreatedAt.Add(time.Second)
	var sources []string
	for _, o := range []*jobsOutbox{shop, billing} {
		relay, _ := o.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the relay to give the outbox its id", func() bool { return relay.Stats().Active })
		own, err := o.Outbox.Read(ctx)
		must(err)
		sources = append(sources, own.Source)
		for name, consumer := range map[string]string{endpoints.RouterOf("orders"): "orders", invoices: "invoices", "hook_removed": "orders"} {
			data, err := json.Marshal(hookqueue.SharedGap{Subscription: name, Gap: hookqueue.Gap{Consumer: consumer, Source: own.Source, Since: since, Until: until}})
			must(err)
			_, err = engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}.Put(ctx, hookqueue.SharedGapKey+own.Source+"."+name, data, 0, 0)
			must(err)
		}
	}

	for i, o := range []*jobsOutbox{shop, billing} {
		must(o.Deps.NewHookKeeper(o.Log).Reconcile(ctx))
		gaps, err := hookqueue.Of(m).Gaps(ctx)
		must(err)
		for name, from := range map[string]time.Time{orders: list[0].CreatedAt, invoices: since} {
			if got := gaps[name]; len(gaps) != 2 || len(got) != i+1 || got[i].Source != sources[i] || !got[i].Since.Equal(from) || !got[i].Until.Equal(until) {
				t.Fatalf("after outbox %d: got the gaps %+v, want one of %s from %s", i, gaps, name, from)
			}
		}
	}
	must(shop.Bucket.All(ctx, hookqueue.SharedGapKey+">", func(key string, _ []byte, _ uint64) { t.Errorf("%s is left", key) }))
}

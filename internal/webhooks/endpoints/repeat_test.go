//go:build full

package endpoints_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

func TestEndpointsGetOneKeyForAnEventThatIsWrittenAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var mu sync.Mutex
	got := map[string][]string{} // the keys by aggregate
	partner := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		type item struct{ AggregateID, IdempotencyKey string }
		items := []item{{r.Header.Get("Webhook-Aggregate-Id"), r.Header.Get("Webhook-Idempotency-Key")}}
		if r.Header.Get("Webhook-Event-Type") == webhook.BatchType {
			items = nil
			if err := json.NewDecoder(r.Body).Decode(&items); err != nil {
				t.Error(err)
			}
		}
		mu.Lock()
		defer mu.Unlock()
		for _, i := range items {
			got[i.AggregateID] = append(got[i.AggregateID], i.IdempotencyKey)
		}
	}))
	t.Cleanup(partner.Close)
	f.create(endpoints.Endpoint{Name: "single", AllTenants: true, Consumers: []string{"billing"}, Settings: settings(partner.URL)})
	f.create(endpoints.Endpoint{Name: "batches", AllTenants: true, Consumers: []string{"billing"}, Batch: 10, Settings: settings(partner.URL)})
	f.run()

	// send returns the key that both endpoints have got. It then removes the row, as a restore would.
	send := func(aggregate, traceState, tenant, payload string) (key string) {
		e := meshtest.Event("billing")
		e.AggregateID = aggregate
		e.IdempotencyKey = "invoice:1050"
		e.TraceState = traceState
		e.Payload = []byte(payload)
		e.Headers = map[string]string{"tenant": tenant}
		f.Write(e)
		var keys []string
		meshtest.Await(t, "both webhooks", func() bool {
			mu.Lock()
			defer mu.Unlock()
			keys = got[aggregate]
			if len(keys) == 2 {
				delete(got, aggregate)
			}
			return len(keys) == 2
		})
		if _, err := f.Pool.Exec(t.Context(), `delete from mesh.outbox`); err != nil || keys[0] != keys[1] {
			t.Fatalf("the endpoints have got the keys %q; error: %v", keys, err)
		}
		return keys[0]
	}
	first := send("first", "jetmesh=order-a", "acme", "1")
	if first != "2417b26f50e1d060d53d584cfed30f67" {
		t.Errorf("got the key %q, but partners have stored another", first)
	}
	if again := send("again", "jetmesh=order-a", "acme", "2"); again != first {
		t.Errorf("the repeat has the key %q, and the first event %q", again, first)
	}
	if send("another-order", "jetmesh=order-b", "acme", "1") == first || send("another-tenant", "jetmesh=order-a", "bolt", "1") == first {
		t.Error("another action has the first one's key")
	}

	request := send("request", "", "acme", "1")
	if again := send("request", "", "acme", "1"); len(request) != 32 || again != request {
		t.Errorf("a client's repeat has the key %q, and its first event %q", again, request)
	}
	if send("request", "", "acme", "2") == request || send("request", "", "bolt", "1") == request || send("other", "", "acme", "1") == request {
		t.Error("another request has the first one's key")
	}
}

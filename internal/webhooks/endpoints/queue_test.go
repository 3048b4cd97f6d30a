package endpoints_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

func (f *fixture) awaitRunners(n int) {
	f.t.Helper()
	meshtest.Await(f.t, "processes that deliver queues", func() bool {
		list, err := hookqueue.Of(f.m).Runners(f.t.Context())
		return err == nil && len(list) == n
	})
}

// awaitEmpty waits until the router and all queues have nothing left.
func (f *fixture) awaitEmpty() {
	f.t.Helper()
	meshtest.Await(f.t, "empty queues", func() bool {
		router, err := engine.Of(f.m).Registry.Subscription(f.t.Context(), endpoints.RouterOf("webhook"))
		depths, err2 := hookqueue.Of(f.m).Depths(f.t.Context(), "*")
		return err == nil && err2 == nil && router.Lag() == 0 && len(depths.Waiting) == 0
	})
}

// partners receives for many endpoints, and keeps the bodies that it has accepted by path.
type partners struct {
	*httptest.Server
	mu  sync.Mutex
	got map[string][]string
}

func newPartners(t *testing.T, accept func(w http.ResponseWriter, r *http.Request, body string) bool) *partners {
	p := &partners{got: map[string][]string{}}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := webhook.Verify(r, secret)
		if err != nil || accept != nil && !accept(w, r, string(body)) {
			w.WriteHeader(http.StatusServiceUnavailable)
			io.WriteString(w, "not now")
			return
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.got[r.URL.Path[1:]] = append(p.got[r.URL.Path[1:]], string(body))
	}))
	t.Cleanup(p.Close)
	return p
}

func (p *partners) bodies(name string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.got[name])
}

func (p *partners) await(t *testing.T, name string, n int) {
	t.Helper()
	meshtest.Await(t, fmt.Sprintf("%d requests to %s", n, name), func() bool { return len(p.bodies(name)) >= n })
}

func (f *fixture) queued(p *partners, e endpoints.Endpoint) endpoints.Endpoint {
	f.t.Helper()
	e.Settings = settings(p.URL + "/" + e.Name)
	e = f.create(e)
	if err := f.registry.Place(f.t.Context(), &e); err != nil {
		f.t.Fatal(err)
	}
	return e
}

func numbered(n int, aggregate string, headers map[string]string) mesh.Event {
	e := meshtest.Event("webhook")
	e.AggregateID = aggregate
	e.Payload = fmt.Append(nil, n)
	e.Headers = headers
	return e
}

// Shards change hands twice meanwhile.
//
//test:race
func TestQueuesSendEachEndpointItsEventsOnce(t *testing.T) {
	t.Parallel()
	f, p := newFixture(t), newPartners(t, nil)
	stop := f.run()
	f.awaitRunners(1)
	for _, e := range []endpoints.Endpoint{
		{Name: "all", AllTenants: true}, {Name: "acme", Tenant: "acme", Types: []string{"order.created"}},
		{Name: "eu", AllTenants: true, Match: map[string]string{"region": "eu"}}, {Name: "refunds", Types: []string{"refund.*"}},
		{Name: "odd", AllTenants: true, Transform: `data % 2 == 1 ? dyn([data]) : null`}, {Name: "batch", AllTenants: true, Batch: 2},
	} {
		f.queued(p, e)
	}
	f.run()
	f.Write(numbered(1, "a", nil), numbered(2, "b", map[string]string{"tenant": "acme"}), numbered(3, "c", map[string]string{"tenant": "globex", "region": "eu"}))
	p.await(t, "all", 3)
	f.awaitRunners(2)
	f.queued(p, endpoints.Endpoint{Name: "late"})
	f.Write(numbered(4, "a", nil))
	stop()
	p.await(t, "all", 4)
	f.awaitEmpty()
	for name, want := range map[string]string{"all": "1 2 3 4", "acme": "2", "eu": "3", "refunds": "", "odd": "[1] [3]", "late": "4"} {
		if got := strings.Join(slices.Sorted(slices.Values(p.bodies(name))), " "); got != want {
			t.Errorf("%s got %q, want %q", name, got, want)
		}
	}
	var batched []int
	for _, body := range p.bodies("batch") {
		var items []struct{ Data int }
		if err := json.Unmarshal([]byte(body), &items); err != nil || len(items) > 2 {
			t.Errorf("got batch %s, error %v; want a JSON array of at most 2 events", body, err)
		}
		for _, item := range items {
			batched = append(batched, item.Data)
		}
	}
	slices.Sort(batched)
	if !slices.Equal(batched, []int{1, 2, 3, 4}) {
		t.Errorf("got batches %s, want events 1 to 4 once each", p.bodies("batch"))
	}
	if durables, err := engine.Of(f.m).Registry.Durables(t.Context()); err != nil || len(durables) != 1 || len(f.roles.Denied()) > 0 {
		t.Errorf("got %d durables, error %v, denied subjects %q; want 1 durable and nothing denied", len(durables), err, f.roles.Denied())
	}
}

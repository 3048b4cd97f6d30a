package endpoints_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOwnerEndpointGetsEventsThatOnlyTapsReceived(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var requests atomic.Int32
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	t.Cleanup(service.Close)
	f.roles.As(f.Env, mesh.RoleHandler).Handle(mesh.Tap("audit", mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })))
	id := f.Write(meshtest.Event("billing"))[0].Row.ID
	f.AwaitStatus(id, outbox.StatusDispatched)

	f.create(endpoints.Endpoint{Name: "billing", Owner: true, Consumers: []string{"billing"}, Settings: settings(service.URL)})
	f.run()
	meshtest.Await(t, "the endpoint's answer in the row", func() bool {
		row, _ := f.Row(id)
		return row.Status == outbox.StatusDispatched && row.Attempt == 1 && row.Generation == 1
	})
	if n := requests.Load(); n != 1 {
		t.Errorf("got %d requests, want 1", n)
	}
}

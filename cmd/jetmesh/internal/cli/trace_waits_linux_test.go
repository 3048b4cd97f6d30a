//go:build full

package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEventThatWaitsForADisabledEndpointDoesNotLookHandled(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.admin.Service.WebhookClient.AllowedHosts = []string{"127.0.0.1"}
	o.Run("webhooks", must(endpoints.NewRunner(endpoints.RunnerConfig{Conn: o.NC, Mesh: mesh.Config{Logger: o.Log}, Client: o.admin.Service.WebhookClient}))(t).Run)
	o.Relay(outbox.RelayConfig{})
	receiver := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(receiver.Close)
	o.expect(exitOK, "was created", "", "webhooks create --name acme --topic order.placed --url "+receiver.URL)
	o.expect(exitOK, "", "", "webhooks disable acme")
	id := o.publishOrder("order.placed")

	awaitScreen(t, "trace --timeline "+id, "waits for webhook endpoint acme, which is disabled", "waiting at webhook endpoint acme")
	meshtest.Await(t, "the tree to show the wait", func() bool {
		shown := onScreen(t, "trace --tree "+id)
		return strings.Contains(shown, "endpoint acme waiting") && strings.Contains(shown, "it is disabled") && !strings.Contains(shown, "handled")
	})
	o.expect(exitOK, "pending at webhook endpoint acme, which is disabled", "", "trace "+id)
}

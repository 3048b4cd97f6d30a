//go:build full

package embedded_test

import (
	"errors"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/admin/embedded"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
	"jetmesh/webhook"
)

// It is not parallel, because slog's default logger writes to the process's log.
func TestDefaultsSendEveryLogToSlog(t *testing.T) {
	lines := new(logtest.Log)
	defer log.SetOutput(log.Writer())
	log.SetOutput(lines)
	for name, cfg := range map[string]mesh.Config{
		"no logger": {}, "own logger": {Slog: slog.New(slog.DiscardHandler)},
	} {
		m, err := mesh.New(new(nats.Conn), cfg)
		if err != nil {
			t.Fatal(err)
		}
		m.Logger().Warn().Msg(name)
		if lines.Has(name) != (name == "no logger") {
			t.Errorf("%s: slog has %q", name, lines)
		}
	}

	gone := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusGone) }))
	defer gone.Close()
	hook := webhook.Subscription(webhook.Config{Endpoint: webhook.Endpoint{URL: gone.URL, Signing: new(false), BlockPrivateNetworks: new(false)}})
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	server, err := embedded.New(embedded.Config{
		DB: env.Pool, Dir: t.TempDir(), ConsoleListen: "none", Subscriptions: append(orders(errors.New("no stock")), hook),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer env.Run("server", server.Run)()
	env.Write(meshtest.Event("orders"), meshtest.Event("webhook"))
	for _, text := range []string{"this instance is active", "no stock", "webhook endpoint is disabled"} {
		meshtest.Await(t, "slog to get "+text, func() bool { return lines.Has(text) })
	}
}

func TestDefaultsAreChecked(t *testing.T) {
	t.Parallel()
	for defaults, want := range map[mesh.Defaults]string{
		{}:                  "",
		{Tenant: "Shop-Id"}: "",
		{Tenant: "shop id"}: "tenant must name a header",
	} {
		_, err := service.New(service.Config{Defaults: defaults, NATSURL: "nats://127.0.0.1", Subscriptions: orders(nil)})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", defaults, err, want)
		}
	}
}

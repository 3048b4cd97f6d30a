//go:build full

package admin_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// answeringEndpoint creates an endpoint whose receiver answers with status and Retry-After. It returns the endpoint's
// settings too.
func answeringEndpoint(t *testing.T, status int) (env *meshtest.Env, s *server, e client.WebhookEndpoint, body string) {
	t.Helper()
	env = meshtest.New(t)
	reach := webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}
	s = serve(t, env, func(cfg *admin.Config) { cfg.Webhooks = reach })
	env.Relay(outbox.RelayConfig{})
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: env.NC, Mesh: mesh.Config{Logger: env.Log}, Client: reach})
	if err != nil {
		t.Fatal(err)
	}
	env.Run("runner of endpoints", runner.Run)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "3000")
		w.WriteHeader(status)
	}))
	t.Cleanup(receiver.Close)
	body = `{"name":"acme","url":"` + receiver.URL + `/old","secret":"0123456789","consumers":["orders"]}`
	return env, s, as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", body, 201), body
}

func TestAutomaticDisableKeepsTheReportsOfARefill(t *testing.T) {
	t.Parallel()
	env, s, e, _ := answeringEndpoint(t, http.StatusGone)
	if _, err := webhook.NewStates(s.admin.Service.Mesh).NoteLost(t.Context(), e.Subscription, endpoints.StateKey, time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := s.admin.Service.EndpointStates.NotePurge(t.Context(), e.Subscription, endpoints.StateKey, "another outbox", time.Now()); err != nil {
		t.Fatal(err)
	}
	env.Write(about("orders", "O-1"))
	awaitEndpointCause(s, e.Id, "is disabled")
	e = as[client.WebhookEndpoint](s, s.token, "GET", "/webhook-endpoints/"+e.Id, "", 200)
	if e.LostSince.IsZero() || e.PurgeAt.IsZero() {
		t.Fatalf("lost since %s, purge at %s; want both kept", e.LostSince, e.PurgeAt)
	}
	awaitEndpointCause(s, e.Id, "may have lost")
	awaitEndpointCause(s, e.Id, "purges from")
}

func TestRepeatedEndpointAndRemainingPauseAreWarnedOf(t *testing.T) {
	t.Parallel()
	env, s, e, body := answeringEndpoint(t, http.StatusTooManyRequests)
	path, moved := "/webhook-endpoints/"+e.Id, strings.Replace(body, "/old", "/new", 1)
	env.Write(about("orders", "O-1"))
	meshtest.Await(t, "the pause", func() bool { return !as[client.WebhookEndpoint](s, s.token, "GET", path, "", 200).PausedUntil.IsZero() })
	for _, step := range []struct {
		name, method, path, body string
		status                   int
		want                     string
	}{
		{"same URL", "PUT", path, body, 200, ""},
		{"new URL", "PUT", path, moved, 200, "webhooks enable " + e.Id},
		{"same name", "POST", "/webhook-endpoints", body, 201, ""},
		{"same name and URL", "POST", "/webhook-endpoints", moved, 201, e.Id + " has the same name and URL"},
	} {
		got := strings.Join(as[client.WebhookEndpoint](s, s.token, step.method, step.path, step.body, step.status).Warnings, "; ")
		if !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("%s: got the warnings %q, want %q", step.name, got, step.want)
		}
	}
}

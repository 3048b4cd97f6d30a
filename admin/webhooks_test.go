//go:build full

package admin_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func newFine(t *testing.T) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("all is fine")) }))
	t.Cleanup(s.Close)
	return s.URL
}

// People are told once of an endpoint that was disabled, by whichever server, and see no secret of a webhook.
func TestDisabledEndpointIsToldOfAndSecretsAreNot(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	serve(t, env)
	rule := `{"name":"webhooks","enabled":true,"source":"webhook.endpoint-disabled","receivers":[{"kind":"subject"}]}`
	if r := s.ask("POST", base+"/notification-rules", rule); r.status != 201 {
		t.Fatalf("got %v; want status 201", r)
	}
	names := s.admin.Service.Mesh.Names
	told := make(chan *nats.Msg, 10)
	sub, err := env.NC.ChanSubscribe(names.NotificationSubject("webhook.endpoint-disabled"), told)
	if err != nil {
		t.Fatal(err)
	}
	defer sub.Unsubscribe()

	gone := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusGone) }))
	defer gone.Close()
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{
		Mesh: s.admin.Service.Mesh, Endpoint: webhook.Endpoint{URL: gone.URL, Secrets: []webhook.Secret{{Value: "a good secret"}}, AllowedHosts: []string{"127.0.0.1"}},
	}))
	event := meshtest.Event("webhook")
	event.Headers = map[string]string{"webhook.secret": "hunter2-hunter2", "webhook.header.Authorization": "Bearer hunter2", "webhook.endpoint": gone.URL + "/hunter2", "tenant": "t-1"}
	id := env.Write(event)[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	var dead reply
	meshtest.Await(t, "the dead letter", func() bool {
		dead = s.ask("GET", base+"/dead-letters", "")
		return strings.Contains(string(dead.body), id)
	})
	for _, r := range []reply{s.ask("GET", base+"/events/"+id, ""), s.ask("GET", base+"/trace/"+id, ""), dead} {
		if strings.Contains(string(r.body), "hunter2") || r.status != 200 {
			t.Errorf("got %s; want a body without \"hunter2\", status 200", r)
		}
	}
	if r := s.ask("GET", base+"/events/"+id, ""); !strings.Contains(string(r.body), "t-1") || !strings.Contains(string(r.body), gone.URL) {
		t.Errorf("got %s; want a body with t-1 and %s", r, gone.URL)
	}
	fine := newFine(t)
	event.Headers = map[string]string{"webhook.endpoint": fine + "/x"}
	id = env.Write(event)[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatched)
	var detail client.EventDetail
	meshtest.Await(t, "what the receiver said", func() bool {
		r := s.ask("GET", base+"/events/"+id, "")
		detail = client.EventDetail{}
		return json.Unmarshal(r.body, &detail) == nil && len(detail.Attempts) > 0 && strings.Contains(detail.Attempts[0].ErrorMessage, "all is fine")
	})
	if len(detail.Attempts) != 1 || detail.Attempts[0].Outcome != "succeeded" {
		t.Errorf("got attempts %+v; want 1 Attempts, Attempts[0].Outcome \"succeeded\"", detail.Attempts)
	}
	if r := s.ask("GET", base+"/trace/"+id, ""); strings.Count(string(r.body), "all is fine") != 1 {
		t.Errorf("got %s; want the note \"all is fine\" once", r)
	}
	select {
	case msg := <-told:
		if text := string(msg.Data); !strings.Contains(text, "410") || !strings.Contains(text, `"businessId":"default"`) {
			t.Errorf("told %s; want a notification about status 410 of the endpoint default", text)
		}
	case <-time.After(meshtest.Patience):
		t.Fatal("nobody was told")
	}
	if len(told) > 0 {
		t.Errorf("told again: got %s; want no second notification", (<-told).Data)
	}
}

//go:build full

package admin_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestEventOutsideAnEndpointsFiltersIsNotResent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	c, m := newCustomer(t), s.admin.Service.Mesh
	c.knows("another secret")
	e := as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", c.endpoint(`,"maxRetries":1,"allTenants":true`), 201)
	runEndpoints(t, env)
	path, id := "/webhook-endpoints/"+e.Id, writeFor(env, "acme")
	var dead []meshtype.DeadLetter
	meshtest.Await(t, "the dead letter", func() bool {
		dead, _, _ = engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{Subscription: e.Subscription}, 10, "")
		return len(dead) == 1
	})
	filter := func(types string) string {
		body := c.endpoint(`,"maxRetries":1,"eventTypes":` + types)
		return strings.Join(as[client.WebhookEndpoint](s, s.token, "PUT", path, body, 200).Warnings, "\n")
	}
	const retry = `{"failedOnly":true,"from":"2020-01-01T00:00:00Z"`
	retried := func() client.Job {
		job := as[client.Job](s, s.token, "POST", path+"/replay", retry+"}", 202)
		meshtest.Await(t, "the job", func() bool {
			job = as[client.Job](s, s.token, "GET", "/jobs/"+job.Id, "", 200)
			return job.State == client.JobStateSucceeded
		})
		return job
	}
	if got := filter(`["other"]`); !strings.Contains(got, "waiting events") {
		t.Errorf("narrower filters: got the warnings %q; want one about waiting events", got)
	}
	if p := as[client.BatchPreview](s, s.token, "POST", path+"/replay", retry+`,"dryRun":true}`, 200); p.RefusedCount != 1 {
		t.Errorf("got the preview %+v; want one refusal", p)
	}
	if job := retried(); job.RefusedCount != 1 {
		t.Fatalf("got the job %+v; want one refusal", job)
	}
	as[client.Problem](s, s.token, "POST", fmt.Sprintf("/dead-letters/%d/replay", dead[0].Seq), "", 409)
	as[client.Problem](s, s.token, "POST", path+"/redeliver", `{"eventId":"`+id+`"}`, 409)
	if got := filter(`[]`); got != "" {
		t.Errorf("wider filters: got the warnings %q", got)
	}
	if job := retried(); job.Replayed != 1 {
		t.Errorf("got the job %+v; want one replay", job)
	}
}

func TestPublishersEventIDFindsAnEndpointsCopy(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	c := newCustomer(t)
	body := strings.Replace(c.endpoint(`,"eventTypes":["order.placed"]`), `"orders"`, `"webhook-topics"`, 1)
	e := as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", body, 201)
	runEndpoints(t, env)
	var id string
	if err := env.Pool.QueryRow(t.Context(), `select mesh.publish('order.placed', 'order', 'O-1', '{}') ->> 'id'`).Scan(&id); err != nil {
		t.Fatal(err)
	}
	search := func(query string) []client.WebhookAttempt {
		return as[client.WebhookAttemptPage](s, s.token, "GET", "/webhook-deliveries?"+query, "", 200).Items
	}
	meshtest.Await(t, "the delivery", func() bool { return len(search("")) == 1 })
	for _, query := range []string{"eventId=" + id, "endpointId=" + e.Id + "&eventId=" + id} {
		if got := search(query); len(got) != 1 {
			t.Errorf("%s: got %+v; want the delivery", query, got)
		}
	}
	copyID := as[client.WebhookRedelivered](s, s.token, "POST", "/webhook-endpoints/"+e.Id+"/redeliver", `{"eventId":"`+id+`"}`, 200).EventId
	c.await(t, 2, copyID)
}

func TestReplayWaitsForAnEndpointThatHasNoSubscriptionYet(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]struct{ replayed, refused int }{"placed": {1, 0}, "removed": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			var retried atomic.Bool
			s := serveWithoutJobs(t, env, func(cfg *admin.Config) {
				cfg.Logger = env.Log.Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
					if strings.HasPrefix(message, "job cannot continue") {
						retried.Store(true)
					}
				}))
			})
			env.Run("jobs", s.admin.Service.Jobs.Run)
			c, id := newCustomer(t), writeFor(env, "acme")
			e := endpoints.Endpoint{Name: "acme", AllTenants: true, Consumers: []string{"orders"}, Settings: webhook.Endpoint{URL: c.URL, Secrets: []webhook.Secret{{Value: hookSecret}}}}
			e, err := endpoints.NewRegistry(s.admin.Service.Mesh).Create(t.Context(), e, "ann") // only stored, as after a restore
			if err != nil {
				t.Fatal(err)
			}
			path := "/webhook-endpoints/" + e.ID
			job := as[client.Job](s, s.token, "POST", path+"/replay", `{"from":"2020-01-01T00:00:00Z"}`, 202)
			job = s.awaitJob(s.token, job.Id, func(j client.Job) bool { return retried.Load() || ended(j) })
			if ended(job) {
				t.Fatalf("the job did not wait, and refused %+v", job.Refused)
			}

			if name == "removed" {
				as[client.WebhookEndpoint](s, s.token, "DELETE", path, "", 200)
			}
			s.admin.LookAtEndpoints(t.Context())
			job = s.awaitJob(s.token, job.Id, ended)
			if job.Replayed != want.replayed || job.RefusedCount != want.refused {
				t.Fatalf("got %+v, want %+v", job, want)
			}
			if name == "placed" {
				runEndpoints(t, env)
				c.await(t, 1, id)
			}
		})
	}
}

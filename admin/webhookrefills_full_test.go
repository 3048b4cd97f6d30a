//go:build full

package admin_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func ignoreEvent(context.Context, mesh.Delivery[[]byte]) error { return nil }

// awaitEndpointCause waits until the overview asks for a person because of an endpoint.
func awaitEndpointCause(s *server, endpoint, text string) {
	s.t.Helper()
	meshtest.Await(s.t, "the overview to say "+text, func() bool {
		return slices.ContainsFunc(as[client.Overview](s, s.token, "GET", "/overview", "", 200).Causes, func(c client.Cause) bool {
			return c.EndpointId == endpoint && c.NeedsPerson && strings.Contains(c.Text, text)
		})
	})
}

func TestRefillNamesEventsThatWerePurged(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	m, token := s.admin.Service.Mesh, tenantToken(t, s)
	runEndpoints(t, env)
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	row := env.AwaitStatus(writeFor(env, "globex"), outbox.StatusDispatched)
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set created_at = now() - interval '2 h', published_at = now() - interval '2 h', settled_at = now() - interval '2 h'`); err != nil {
		t.Fatal(err)
	}
	state, err := outbox.DefaultSchema.State(t.Context(), env.Pool)
	if err != nil {
		t.Fatal(err)
	}
	// refilled returns an endpoint after the refill of a gap. The outbox reaches back two hours.
	refilled := func(age time.Duration) client.WebhookEndpoint {
		e := as[client.WebhookEndpoint](s, token, "POST", "/webhook-endpoints", publicEndpoint, 201)
		since := time.Now().Add(-age)
		gap := hookqueue.Gap{Consumer: row.Consumer, Source: state.Source, Since: since, Until: since.Add(time.Minute)}
		if err := hookqueue.Of(m).AddGap(t.Context(), e.Subscription, gap); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the gap to close", func() bool {
			s.admin.LookAtEndpoints(t.Context())
			ofQueues, err := hookqueue.Of(m).Gaps(t.Context())
			return err == nil && len(ofQueues) == 0
		})
		return as[client.WebhookEndpoint](s, token, "GET", "/webhook-endpoints/"+e.Id, "", 200)
	}
	if e := refilled(time.Hour); !e.LostSince.IsZero() {
		t.Errorf("got a loss since %s, although the outbox has older events", e.LostSince)
	}
	e := refilled(3 * time.Hour)
	if e.LostSince.IsZero() {
		t.Fatal("the tenant sees no loss")
	}
	awaitEndpointCause(s, e.Id, "may have lost")
	for _, step := range []struct{ who, token, action string }{
		{"tenant", token, "enable"}, {"tenant", token, "disable"}, {"tenant", token, "enable"}, {"operator", s.token, "disable"}, {"operator", s.token, "enable"},
	} {
		e = as[client.WebhookEndpoint](s, step.token, "POST", "/webhook-endpoints/"+e.Id+"/"+step.action, "", 200)
		if e.LostSince.IsZero() || len(e.Warnings) > 0 {
			t.Fatalf("the %s's %s has cleared the loss; warnings %q", step.who, step.action, e.Warnings)
		}
		awaitEndpointCause(s, e.Id, "may have lost")
	}
	e = as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints/"+e.Id+"/enable", "", 200)
	if !e.LostSince.IsZero() || len(e.Warnings) != 1 {
		t.Errorf("got a loss since %s and the warnings %q, want a warning that the loss is cleared", e.LostSince, e.Warnings)
	}
}

func TestRefillNamesTheOrderThatItBreaks(t *testing.T) {
	t.Parallel()
	for name, queued := range map[string]bool{"trimmed stream": false, "full queue": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			s := serve(t, env)
			env.Relay(outbox.RelayConfig{})
			env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
			c, m := newCustomer(t), s.admin.Service.Mesh
			if queued {
				runQueues(t, env, m, 2)
			}
			var paths []string
			for _, settings := range []string{`,"ordered":true,"allTenants":true`, `,"ordered":true,"tenant":"globex"`, `,"allTenants":true`} {
				path := "/webhook-endpoints/" + as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", c.endpoint(settings), 201).Id
				as[client.WebhookEndpoint](s, s.token, "POST", path+"/disable", "", 200)
				paths = append(paths, path)
			}
			var ids []string
			for range 3 {
				ids = append(ids, env.AwaitStatus(writeFor(env, "acme"), outbox.StatusDispatched).ID)
			}
			if queued {
				meshtest.Await(t, "two full queues", func() bool { gaps, _ := hookqueue.Of(m).Gaps(t.Context()); return len(gaps) == 2 })
			} else {
				trim(t, m, "orders")
				runEndpoints(t, env)
			}
			for _, path := range paths {
				as[client.WebhookEndpoint](s, s.token, "POST", path+"/enable", "", 200)
			}
			s.admin.LookAtEndpoints(t.Context())
			c.await(t, 2, ids...)
			for i, path := range paths {
				e := as[client.WebhookEndpoint](s, s.token, "GET", path, "", 200)
				if e.UnorderedSince.IsZero() == (i == 0) || !e.LostSince.IsZero() {
					t.Fatalf("endpoint %d: unordered since %s, lost since %s; want only the first unordered, and no loss", i, e.UnorderedSince, e.LostSince)
				}
				if i == 0 {
					awaitEndpointCause(s, e.Id, "out of order")
				}
			}
		})
	}
}

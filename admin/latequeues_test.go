//go:build full

package admin_test

import (
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/hookqueue"
)

func TestOverviewNamesALateWebhookQueue(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	m := s.admin.Service.Mesh
	runQueues(t, env, m, 0)
	e := as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", newCustomer(t).endpoint(""), 201)
	since := time.Now().Add(-time.Hour).Truncate(time.Second)
	gap := hookqueue.Gap{Consumer: "orders", Source: "another outbox", Since: since, Until: since.Add(time.Minute), Events: 3}
	if err := hookqueue.Of(m).AddGap(t.Context(), e.Subscription, gap); err != nil {
		t.Fatal(err)
	}
	var o client.Overview
	var late client.Cause
	meshtest.Await(t, "the late queue in the overview", func() bool {
		o = as[client.Overview](s, s.token, "GET", "/overview", "", 200)
		for _, c := range o.Causes {
			if c.ErrorCode == "queue_late" {
				late = c
			}
		}
		return late.EndpointId == e.Id
	})
	if o.State != "attention" || late.Count != 3 || !late.Since.Equal(since) || !strings.Contains(late.Text, "acme is behind") {
		t.Errorf("state %s, cause %+v; want state attention, and 3 events since %s with the text \"acme is behind\"", o.State, late, since)
	}
}

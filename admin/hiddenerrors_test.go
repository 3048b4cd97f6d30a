//go:build full

package admin_test

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestExportsAndSearchesHideFieldsInErrors(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"Card"} })
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		return mesh.Permanent(fmt.Errorf("the card was rejected: %q", d.Event.Payload))
	}))
	event := meshtest.Event("orders")
	event.Payload = []byte(`{"card":"topsecret"}`)
	env.AwaitStatus(env.Write(event)[0].Row.ID, outbox.StatusFailed)

	for _, list := range []string{"/events", "/dead-letters", "/failure-groups"} {
		finds := func(text string) bool {
			r := s.ask("GET", base+list+"?errorText="+url.QueryEscape(text), "")
			if r.status != 200 {
				t.Fatalf("got %v; want status 200", r)
			}
			return strings.Contains(string(r.body), "rejected")
		}
		meshtest.Await(t, "the error in "+list, func() bool { return finds("card was rejected") })
		if finds("topsec") || finds(`card\":\"t`) {
			t.Errorf("%s confirms a guess at a hidden value", list)
		}
		for _, path := range []string{list, list + "/export?format=csv", list + "/export?format=jsonl"} {
			r := s.raw("GET", base+path, "", []string{"Authorization: Bearer " + s.token})
			if !strings.Contains(string(r.body), "rejected") || strings.Contains(string(r.body), "topsecret") {
				t.Errorf("%s: got %s; want a body with \"rejected\", a body without \"topsecret\"", path, r.body)
			}
		}
	}
	for _, action := range []string{"/events/skip-batch", "/dead-letters/discard-batch"} {
		for text, want := range map[string]string{"rejected": `"total":1`, "topsec": `"total":0`} {
			if r := s.ask("POST", base+action, `{"dryRun":true,"filter":{"errorText":"`+text+`"}}`); !strings.Contains(string(r.body), want) {
				t.Errorf("%s of %s: got %s; want a body with %s", action, text, r, want)
			}
		}
	}
}

//test:slow
func TestTenantDoesNotSeeAnOperatorsNameOrReasonWithoutNATS(t *testing.T) {
	t.Parallel()
	env, child := onChildNATS(t)
	s := serve(t, env)
	tenant, operator := tenantToken(t, s), s.newToken("alice", "*")
	path := "/webhook-endpoints/" + as[client.WebhookEndpoint](s, tenant, "POST", "/webhook-endpoints", publicEndpoint, 201).Id
	as[client.WebhookEndpoint](s, operator, "POST", path+"/disable", `{"reason":"suspected fraud"}`, 200)
	meshtest.Await(t, "the copies", func() bool {
		return s.sql(`select from mesh.admin_backup where key like 'endpoint.%' or bucket not like 'MESH_AUDIT%' and document::text like '%fraud%'`) == 2
	})
	child.Kill()
	var r reply
	meshtest.Await(t, "the copy to answer", func() bool {
		r = s.raw("GET", base+path, "", []string{"Authorization: Bearer " + tenant})
		return strings.Contains(string(r.body), "fromCopy")
	})
	if text := string(r.body); strings.Contains(text, "alice") || strings.Contains(text, "fraud") {
		t.Errorf("the tenant reads %s; want neither the operator's name nor the reason", text)
	}
}

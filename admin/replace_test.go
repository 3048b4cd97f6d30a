//go:build full

package admin_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestReplaceEventAndTheConflictsItCauses(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"card"} })
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("payouts", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) }))
	e := meshtest.Event("payouts")
	e.Payload = []byte(`{"card":4111111111111111111,"amount":10.50}`)
	e.TraceID = "trace-1"
	written := env.Write(e, meshtest.Event("payouts"))
	id, other := written[0].Row.ID, written[1].Row.ID
	env.AwaitCount("failed", 2)
	path := base + "/events/" + id
	seen := "If-Match: " + s.ask("GET", path, "").header.Get("ETag")
	const edit = `{"reason":"wrong amount","payload":{"amount":20.50, "card":"…"}}`
	as := func(permissions ...string) string {
		return "Authorization: Bearer " + s.newToken("bob", permissions...)
	}

	if r := s.ask("POST", path+"/replace", edit, as("outbox:event:create")); !r.is(403, "permission_denied") {
		t.Errorf("without the permission to skip: %s", r)
	}
	for body, field := range map[string]string{`{"payload":1}`: "reason", `{"reason":"r"}`: "payload", `{"reason":"r","payload":{"x":{"card":"…"}}}`: "payload"} {
		if r := s.ask("POST", path+"/replace", body); r.status != 422 || !r.names(field) {
			t.Errorf("%s: got %s; want status 422, an error for the field %s", body, r, field)
		}
	}
	r := s.ask("POST", path+"/replace", edit, seen, "Traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
	replacement := decode[client.EventDetail](t, r.body)
	if r.status != 201 || replacement.Replaces != id || replacement.TraceId != "trace-1" || strings.Contains(string(r.body), "41111111") {
		t.Fatalf("got %v; want status 201, Replaces %v, TraceId \"trace-1\", a body without \"41111111\"", r, id)
	}
	if row, _, err := operator.DefaultSchema.Get(t.Context(), env.Pool, replacement.Id); err != nil || string(row.Payload) != `{"amount":20.50, "card":4111111111111111111}` {
		t.Errorf("stored %s: got %v; want Payload {\"amount\":20.50, \"card\":4111111111111111111}", row.Payload, err)
	}
	if d := answer[client.EventDetail](t, s.ask("GET", path, "")); d.Status != "skipped" || d.ReplacedBy != replacement.Id || d.DuplicateOf != "" {
		t.Errorf("the original is %+v; want Status \"skipped\", ReplacedBy %v, DuplicateOf \"\"", d, replacement.Id)
	}
	if r := s.ask("GET", base+"/trace/trace-1", ""); r.status != 200 || strings.Contains(string(r.body), "41111111") {
		t.Errorf("the search: got %s; want status 200, a body without \"41111111\"", r)
	}

	viewer := as("outbox:event:replay", "outbox:event:view")
	for status, headers := range map[int][]string{412: {viewer, seen}, 409: {viewer}} {
		r := s.ask("POST", path+"/replay", "", headers...)
		if a := r.problem.LastAction; r.status != status || a == nil || a.Actor != "root" || a.Action != "replaceEvent" || a.Reason != "wrong amount" || a.Remote != "" {
			t.Errorf("want %d with the last action: %s", status, r)
		}
	}
	if r := s.ask("POST", path+"/replay", "", as("outbox:event:replay")); r.status != 409 || strings.Contains(string(r.body), "wrong amount") {
		t.Errorf("without the permission to view: %s", r)
	}

	s.ask("POST", base+"/events/skip-batch", `{"ids":["`+other+`"],"reason":"in bulk"}`)
	env.AwaitStatus(other, "skipped")
	if r := s.ask("POST", base+"/events/"+other+"/skip", ""); r.problem.LastAction == nil || r.problem.LastAction.Reason != "in bulk" {
		t.Errorf("after a job: got %s; want a lastAction with the reason \"in bulk\"", r)
	}
}

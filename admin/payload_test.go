package admin_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/catalog"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestJSONThatIsNotUTF8IsShownInBase64(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"card"} })
	encode := func(payload string) string { return base64.StdEncoding.EncodeToString([]byte(payload)) }
	latin1 := encode("{\"name\": \"Ren\xe9\"}")
	expect := func(want, method, path, body string) reply {
		t.Helper()
		r := s.ask(method, base+path, body)
		if !utf8.Valid(r.body) || !strings.Contains(string(r.body), `"payloadBase64":"`+want+`"`) || strings.Contains(string(r.body), `"payload":`) {
			t.Fatalf("%s %s: %q, want payloadBase64 %s", method, path, r, want)
		}
		return r
	}
	fields := func(payload, more string) string {
		return `{"consumer":"orders","aggregateType":"x","aggregateId":"1","payloadBase64":"` + payload + `",` + more + `}`
	}

	event := decode[client.EventEnqueued](t, expect(latin1, "POST", "/events", fields(latin1, `"eventType":"a"`)).body)
	expect(latin1, "GET", "/events/"+event.Record.Id, "")
	for range 2 { // new, then existing
		expect(latin1, "POST", "/events", fields(latin1, `"eventType":"a","idempotencyKey":"later","notBefore":"2199-01-01T00:00:00Z"`))
	}
	command := decode[client.CommandEnqueued](t, expect(latin1, "POST", "/compensation-commands", fields(latin1, `"commandType":"a","idempotencyKey":"c"`)).body)
	expect(latin1, "GET", "/compensation-commands/"+command.Record.Id, "")

	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("Ren\xe9")) }))
	env.Relay(outbox.RelayConfig{})
	var dead []int64
	meshtest.Await(t, "the dead letter", func() bool {
		dead = answer[client.EventDetail](t, expect(latin1, "GET", "/events/"+event.Record.Id, "")).DeadLetters
		return len(dead) > 0
	})
	expect(latin1, "GET", fmt.Sprint("/dead-letters/", dead[0]), "")

	// Base64 is no way around hidden fields.
	expect(encode(`{"card":"…"}`), "POST", "/events", fields(encode("{\"card\":\"4111 Ren\xe9\"}"), `"eventType":"a"`))
}

func TestExampleThatIsNotUTF8LeavesResponsesValid(t *testing.T) {
	t.Parallel()
	var m *mesh.Mesh
	s := serve(t, meshtest.New(t), func(c *admin.Config) { m = c.Mesh })
	if err := catalog.New(m).Put(t.Context(), catalog.Type{Name: "a.b", Description: "d", Example: []byte("{\"name\":\"Ren\xe9\"}")}); err != nil {
		t.Fatal(err)
	}
	if r := s.ask("GET", base+"/webhook-event-types", ""); !utf8.Valid(r.body) || !strings.Contains(string(r.body), "Ren\ufffd") {
		t.Errorf("got %q; want valid UTF-8 with a replacement character", r)
	}
}

func TestPayloadsThatCannotBeSearchedStaySafe(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"card", "application/cbor"} })
	const payload = "\n\x044111"
	encoded := base64.StdEncoding.EncodeToString([]byte(payload))
	runStatements(t, env, logOneEvent, `update mesh.topic_event set content_type = 'application/protobuf', payload = decode('`+encoded+`', 'base64')`,
		copyForLoyalty, `update mesh.outbox set status = 'failed', error_code = 'bad'`)
	copyID := answer[client.PublishedEvent](t, s.ask("GET", base+"/published-events/"+publishedID, "")).Subscribers[0].CopyId
	write := func(contentType string) string {
		e := meshtest.Event("orders")
		e.ContentType = contentType
		e.Payload = []byte(payload)
		return env.Write(e)[0].Row.ID
	}
	written := write("application/protobuf")
	for path, hidden := range map[string]bool{
		"/published-events/" + publishedID: true, "/events/" + copyID: true, "/events/" + write("application/CBOR; v=1"): true, "/events/" + written: false,
		"/events/export?consumer=loyalty&format=jsonl&payloads=true": true,
	} {
		body := string(s.raw("GET", base+path, "", []string{"Authorization: Bearer " + s.token}).body) // ask cannot check an export
		if strings.Contains(body, encoded) == hidden || strings.Contains(body, `"payloadHidden":true`) != hidden {
			t.Errorf("%s: got %s, want payloadHidden %t, and the payload only if it is not hidden", path, body, hidden)
		}
	}
	for _, id := range []string{publishedID, written} {
		if r := s.ask("GET", base+"/trace/"+id, ""); !strings.Contains(string(r.body), "(application/protobuf, not decoded)") {
			t.Errorf("trace %s: got %s, want it to say that application/protobuf is not decoded", id, r)
		}
	}

	replace := base + "/events/" + copyID + "/replace"
	if r := s.ask("POST", replace, `{"reason":"r","payload":{"card":1}}`); r.status != 422 || !r.names("contentType") {
		t.Errorf("JSON in place of protobuf: got %s, want status 422 and an error for contentType", r)
	}
	r := s.ask("POST", replace, `{"reason":"r","payloadBase64":"CAE="}`)
	if r.status != 201 {
		t.Fatalf("protobuf in place of protobuf: got %s, want status 201", r)
	}
	if row, _ := env.Row(decode[client.EventDetail](t, r.body).Id); string(row.Payload) != "\x08\x01" || row.ContentType != "application/protobuf" {
		t.Errorf("the replacement is %q as %s, want 08 01 as application/protobuf", row.Payload, row.ContentType)
	}
}

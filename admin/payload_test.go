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
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook/catalog"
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

	env.Handle(mesh.OnRaw("orders", mesh.AnyType, func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("Ren\xe9")) }))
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

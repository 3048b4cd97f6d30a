//go:build full

package admin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTopicOperations(t *testing.T) {
	t.Parallel()
	const base = "/api/v1/admin/outbox/"
	env := meshtest.New(t)
	s := serve(t, env)
	expect := func(status int, text, method, path, body string, headers ...string) {
		t.Helper()
		if r := s.ask(method, base+path, body, headers...); r.status != status || !strings.Contains(string(r.body), text) {
			t.Errorf("%s %s: got %s, want %d with %s", method, path, r, status, text)
		}
	}
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("loyalty", "order.placed"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	if _, err := env.Pool.Exec(t.Context(), `select mesh.publish('order.placed', 'order', 'O-1', '{}')`); err != nil {
		t.Fatal(err)
	}
	const subscribe, unsubscribe = `{"eventType":"order.placed","from":"oldest"}`, `{"eventType":"order.placed"}`
	pauser := "Authorization: Bearer " + s.newToken("pauser", "outbox:subscription:update")
	expect(403, "outbox:topic:update", "POST", "subscribers/loyalty/subscribe", subscribe, pauser)
	expect(422, "from", "POST", "subscribers/loyalty/subscribe", unsubscribe)
	expect(404, "not_found", "POST", "subscribers/loyalty/unsubscribe", unsubscribe)
	for range 2 {
		expect(200, `"changed":true`, "POST", "subscribers/loyalty/subscribe", subscribe, "Idempotency-Key: first")
	}
	expect(200, `"changed":false`, "POST", "subscribers/loyalty/subscribe", subscribe)
	expect(200, `"retention":"90d"`, "POST", "topics/order.placed/retain", `{"retention":"90d"}`)
	expect(422, "retention", "POST", "topics/order.placed/retain", `{"retention":"soon"}`)
	env.AwaitCount(outbox.StatusDispatched, 1)
	meshtest.Await(t, "the report", func() bool {
		return strings.Contains(string(s.ask("GET", base+"topics", "").body), `"retention":"90d"`)
	})

	stopRelay()
	hasty := serve(t, env, func(cfg *admin.Config) { cfg.RequestTimeout = 3 * time.Second })
	meshtest.Await(t, "202 with the silent outbox", func() bool {
		r := hasty.ask("POST", base+"subscribers/loyalty/rebuild", `{"from":"oldest"}`)
		return r.status == 202 && strings.Contains(string(r.body), "no answer from outbox")
	})
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the rebuild", func() bool {
		return s.ask("POST", base+"subscribers/loyalty/rebuild", `{"from":"oldest"}`).status == 200
	})
	expect(200, `"run":1`, "GET", "topics", "")
	expect(200, `"changed":true`, "POST", "subscribers/loyalty/unsubscribe", unsubscribe)
	expect(200, `"targetName":"order.placed"`, "GET", "audit?target=loyalty", "")
}

//go:build full

package webhook_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

var quick = mesh.Backoff{Base: 10 * time.Millisecond, Cap: 20 * time.Millisecond}

func TestEventIsDeliveredAndTheAnswerIsInItsLog(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	r := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, n int) {
		if n == 1 {
			w.WriteHeader(http.StatusInternalServerError)
			w.Write([]byte("no stock;\n your secret is " + secret))
			return
		}
		w.Write([]byte(`{"booked":true}`))
	})
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{Endpoint: endpoint(r.URL + "/hooks?a=1"), Backoff: quick}))
	event := meshtest.Event("webhook")
	event.AggregateID = "Ü 1"
	id := env.Write(event)[0].Row.ID
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	if row.RetryCount != 1 {
		t.Errorf("retry count = %d, want 1", row.RetryCount)
	}
	got := r.all()
	if len(got) != 2 {
		t.Fatalf("got %d requests, want 2", len(got))
	}
	for _, g := range got {
		if g.err != nil || string(g.body) != string(event.Payload) {
			t.Errorf("got body %s, verification error %v; want the payload, validly signed", g.body, g.err)
		}
		for name, want := range map[string]string{
			"Webhook-Event-Id": id, "Webhook-Event-Type": event.Type, "Webhook-Aggregate-Type": event.AggregateType, "Webhook-Aggregate-Id": "%C3%9C%201",
			"Webhook-Trace-Id": row.TraceID, "Content-Type": "application/json", "Webhook-Content-Sha256": "1defd9aad4ae88c107ebcea9ace3464d31f697c773d803f0413de16c0d421984",
		} {
			if have := g.Header.Get(name); have != want {
				t.Errorf("%s: %q, want %q", name, have, want)
			}
		}
	}
	var attempts []operator.Attempt
	meshtest.Await(t, "the log of both attempts", func() bool { _, attempts = env.Row(id); return len(attempts) == 2 })
	if a := attempts[0]; a.ErrorCode != webhook.CodeStatus || !strings.Contains(a.ErrorMessage, "answered 500") || !strings.Contains(a.ErrorMessage, "no stock; your secret is [secret]") {
		t.Errorf("the first attempt is %+v, want CodeStatus with the 500 and its body, the secret masked", a)
	}
	if a := attempts[1]; a.ErrorCode != "" || !strings.Contains(a.ErrorMessage, `answered 200`) || !strings.Contains(a.ErrorMessage, `{"booked":true}`) {
		t.Errorf("the second attempt is %+v, want a success with the 200 and its body", a)
	}
}

// A partner that is away for an hour costs nobody a dead letter: it has more attempts than a handler of one's own.
func TestReceiverGetsItsEventsAfterALongOutage(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	const refused = 15 // fewer than open the circuit breaker
	r := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, n int) {
		if n <= refused {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{Endpoint: endpoint(r.URL), Backoff: quick}))
	id := env.Write(meshtest.Event("webhook"))[0].Row.ID
	if row := env.AwaitStatus(id, outbox.StatusDispatched); row.RetryCount != refused {
		t.Errorf("retry count %d, want %d", row.RetryCount, refused)
	}
}

// Nine of ten endpoints go on at their own pace while one hangs, whatever waits for it.
//
//test:race
func TestEndpointThatHangsDelaysNoOther(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Mesh.DrainTimeout = time.Second
	hanging := newReceiver(t, func(_ http.ResponseWriter, r *http.Request, _ int) { <-r.Context().Done() })
	good := newReceiver(t, nil)
	hang := endpoint(hanging.URL)
	hang.RequestTimeout = 4 * time.Minute
	hang.Concurrency = 2
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{Endpoint: endpoint(good.URL), Endpoints: map[string]webhook.Endpoint{"order.hangs": hang}}))
	var ids []string
	for i := range 400 {
		e := meshtest.Event("webhook")
		if i%2 == 0 {
			e.Type = "order.hangs"
		}
		if w := env.Write(e)[0]; i%2 == 1 {
			ids = append(ids, w.Row.ID)
		}
	}
	for _, id := range ids {
		env.AwaitStatus(id, outbox.StatusDispatched)
	}
	meshtest.Await(t, "requests to hang", func() bool { return len(hanging.all()) >= 2 })
	if n := len(hanging.all()); n != 2 {
		t.Errorf("%d requests hang, want 2", n)
	}
}

// Once an endpoint is known to be down, its events spend no attempts.
func TestOpenCircuitBreakerUsesNoAttempts(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	down := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, _ int) { w.WriteHeader(http.StatusBadGateway) })
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{Endpoint: endpoint(down.URL)}))
	const events = 200
	for range events {
		event := meshtest.Event("webhook")
		event.MaxRetries = mesh.NoRetries
		env.Write(event)
	}
	env.AwaitCount(outbox.StatusFailed, events)
	var dead, counted int
	if err := env.Pool.QueryRow(t.Context(), `select count(*) filter (where next_retry_at is null), sum(retry_count) from mesh.outbox`).Scan(&dead, &counted); err != nil {
		t.Fatal(err)
	}
	if dead < 20 || dead > 40 || counted != dead {
		t.Errorf("%d events are dead, %d failures counted; want 20 to 40, and the two equal", dead, counted)
	}
}

//test:race
func TestOneEventReachesSeveralEndpoints(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	owner, paid := newReceiver(t, nil), newReceiver(t, nil)
	all := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, n int) {
		if n <= 2 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	env.Relay(outbox.RelayConfig{})
	subs := []mesh.Subscription{webhook.Subscription(webhook.Config{Endpoint: endpoint(owner.URL)})}
	subs = append(subs, webhook.Tap(webhook.TapConfig{Name: "hook_all", Consumers: []string{"webhook", "orders"}, Endpoint: endpoint(all.URL), Backoff: quick})...)
	subs = append(subs, webhook.Tap(webhook.TapConfig{Name: "hook_paid", Types: []string{"order.pa*"}, Endpoint: endpoint(paid.URL)})...)
	subs = append(subs, mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	env.Handle(subs...)
	for _, eventType := range []string{"order.created", "order.paid"} {
		for _, consumer := range []string{"webhook", "orders"} {
			e := meshtest.Event(consumer)
			e.Type = eventType
			env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusDispatched)
		}
	}
	meshtest.Await(t, "everybody to be told", func() bool { return len(owner.all()) == 2 && len(all.all()) == 6 && len(paid.all()) == 1 })
	if got := paid.all()[0].Header.Get("Webhook-Event-Type"); got != "order.paid" {
		t.Errorf("event type = %s, want order.paid", got)
	}
}

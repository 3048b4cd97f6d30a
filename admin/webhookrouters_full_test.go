//go:build full

package admin_test

import (
	"errors"
	"path"
	"slices"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// publishOrder returns the id of the event's copy for endpoints, once that exists.
func publishOrder(t *testing.T, env *meshtest.Env) (id string) {
	t.Helper()
	const insert = `
		insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		values (gen_random_uuid(), 'order.created', 'order', '1', '{}', 'application/json', 't') returning mesh.topic_copy_id(id, $1, 0)::text`
	if err := env.Pool.QueryRow(t.Context(), insert, endpoints.TopicsConsumer).Scan(&id); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the copy for endpoints", func() bool {
		tag, err := env.Pool.Exec(t.Context(), `select from mesh.outbox where id = $1`, id)
		return err == nil && tag.RowsAffected() == 1
	})
	return id
}

//test:slow
func TestEndpointMissesNothingWhileItsProcessIsDown(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{StreamRetention: time.Second})
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	c := newCustomer(t)
	as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", c.endpoint(`,"ordered":true`), 201)
	s.stop() // so that nothing is refilled
	ids := writeOrders(env, 1)
	meshtest.Await(t, "the relay to trim the event", func() bool {
		events, err := m.Events(t.Context())
		if err != nil {
			return false
		}
		msg, err := streamread.First(t.Context(), events, m.Names.ConsumerFilter("orders"), 1)
		return err == nil && msg == nil
	})
	ids = append(ids, writeOrders(env, 2)...)
	trim(t, m, "orders")
	runEndpoints(t, env)
	c.await(t, 1, ids...)
	if got := c.received(); !slices.Equal(got, ids) {
		t.Errorf("got %v, want %v", got, ids)
	}
}

func TestEndpointGetsLaterEventsWhateverTheirOwnerDoes(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"stopped", "paused"} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			s := serve(t, env)
			env.Relay(outbox.RelayConfig{})
			m, stop := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
			writeOrders(env, 1)
			s.sql(`update mesh.outbox set published_at = published_at - interval '1 minute'`) // beyond the allowance for clocks
			if state == "stopped" {
				stop()
			} else if _, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "orders", time.Now().Add(time.Hour), ""); err != nil {
				t.Fatal(err)
			}
			first, second := newCustomer(t), newCustomer(t)
			as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", first.endpoint(`,"ordered":true`), 201)
			write := func() string { return env.Write(about("orders", "1"))[0].Row.ID }
			earlier := write()
			meshtest.Await(t, "the event to wait at the router", func() bool {
				router, err := engine.Of(m).Registry.Subscription(t.Context(), endpoints.RouterOf("orders"))
				return err == nil && router.Lag() == 1
			})
			as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", second.endpoint(`,"ordered":true`), 201)
			later := write()
			runEndpoints(t, env)
			for c, want := range map[*customer][]string{first: {earlier, later}, second: {later}} {
				c.await(t, 1, want...)
				if !slices.Equal(c.received(), want) {
					t.Errorf("got %v, want %v", c.received(), want)
				}
			}
		})
	}
}

func TestLastEndpointLeavesNothingWaiting(t *testing.T) {
	t.Parallel()
	for _, consumer := range []string{"orders", endpoints.TopicsConsumer} {
		t.Run(consumer, func(t *testing.T) {
			t.Parallel()
			env, c := meshtest.New(t), newCustomer(t)
			s := serve(t, env)
			env.Relay(outbox.RelayConfig{})
			m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
			create := func() string {
				body := `{"name":"acme","url":"` + c.URL + `","secret":"` + hookSecret + `","eventTypes":["order.created"],"consumers":["` + consumer + `"]}`
				return as[client.WebhookEndpoint](s, s.token, "POST", "/webhook-endpoints", body, 201).Id
			}
			write := func() string {
				if consumer == endpoints.TopicsConsumer {
					return publishOrder(t, env)
				}
				return writeOrders(env, 1)[0]
			}
			waiting := func() int64 { return s.sql(`select from mesh.outbox where status not in ('dispatched', 'skipped')`) }
			id := create()
			write()
			meshtest.Await(t, "a row to wait for the router", func() bool { return waiting() == 1 })

			as[client.WebhookEndpoint](s, s.token, "DELETE", "/webhook-endpoints/"+id, "", 200)
			meshtest.Await(t, "the router and its rows to go", func() bool {
				s.admin.LookAtEndpoints(t.Context())
				subs, err := engine.Of(m).Registry.Subscriptions(t.Context())
				return err == nil && len(subs) == 1 && waiting() == 0 && s.sql(`select from mesh.tap`) == 0
			})
			if declared, err := engine.Of(m).Registry.Taps(t.Context()); err != nil || len(declared[taps.RouterConsumer(consumer)].Types) > 0 {
				t.Errorf("got the taps %v and error %v, want none", declared, err)
			}
			var causes []client.Cause
			defer func() { t.Logf("the last causes: %+v", causes) }()
			meshtest.Await(t, "an overview without causes", func() bool {
				causes = as[client.Overview](s, s.token, "GET", "/overview", "", 200).Causes
				return len(causes) == 0
			})

			create()
			runEndpoints(t, env)
			next := write()
			c.await(t, 1, next)
			if len(c.received()) != 1 {
				t.Errorf("a new endpoint got %v, want only %s", c.received(), next)
			}
		})
	}
}

// An admin server may take an endpoint for gone that is new, or that NATS has lost.
func TestEndpointMissesNothingIfItsRouterIsRemovedByMistake(t *testing.T) {
	t.Parallel()
	env, c := meshtest.New(t), newCustomer(t)
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
	registry := endpoints.NewRegistry(m)
	e, err := registry.Create(t.Context(), listenerAt(c.URL+"/acme"), "ann")
	if err != nil {
		t.Fatal(err)
	}
	if err := registry.Place(t.Context(), &e); err != nil {
		t.Fatal(err)
	}
	ids := writeOrders(env, 3)
	env.AwaitCount(outbox.StatusDispatched, 3)
	env.AwaitCount(outbox.StatusDispatching, 1) // the router's first copy

	if err := engine.Of(m).Registry.RemoveSubscription(t.Context(), endpoints.RouterOf("orders"), meshtype.RemoveOptions{Forget: true, Force: true}); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatching, 0)
	events, err := m.Events(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(events.Purge(t.Context()), registry.Place(t.Context(), &e)); err != nil {
		t.Fatal(err)
	}
	runEndpoints(t, env)
	c.await(t, 1, ids...)
}

func TestRouterStartsWithTheOldestEndpoint(t *testing.T) {
	t.Parallel()
	env, c := meshtest.New(t), newCustomer(t)
	registry := endpoints.NewRegistry(env.NewMesh())
	older, err := registry.Create(t.Context(), listenerAt(c.URL+"/older"), "ann")
	if err != nil {
		t.Fatal(err)
	}
	newer, err := registry.Create(t.Context(), listenerAt(c.URL+"/newer"), "ann")
	if err != nil {
		t.Fatal(err)
	}
	if err := registry.Place(t.Context(), &newer); err != nil {
		t.Fatal(err)
	}
	declared, err := engine.Of(env.NewMesh()).Registry.Taps(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if start := declared[taps.RouterConsumer("orders")].Types[mesh.AnyType]; start.IsZero() || start.After(older.QueuedSince()) {
		t.Errorf("the router starts at %s, want %s", start, older.QueuedSince())
	}
}

func listenerAt(url string) endpoints.Endpoint {
	return endpoints.Endpoint{
		Name: path.Base(url), Consumers: []string{"orders"}, Ordered: true, AllTenants: true,
		Settings: webhook.Endpoint{URL: url, Secrets: []webhook.Secret{{Value: hookSecret}}},
	}
}

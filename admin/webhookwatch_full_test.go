//go:build full

package admin_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// watching runs the parts of an admin server that look after webhooks.
func watching(t *testing.T, env *meshtest.Env) (s *admin.Service, stop func()) {
	a, err := admin.New(admin.Config{DB: env.Pool, Mesh: env.NewMesh(), Logger: env.Log, Anonymous: true, BackupKey: meshtest.BackupKey})
	if err != nil {
		t.Fatal(err)
	}
	return a.Service, env.Run("admin", a.KeepWebhooks)
}

func disabledEndpoint(t *testing.T, s *admin.Service, eventType string) (id string) {
	e, err := s.Endpoints.Create(t.Context(), endpoints.Endpoint{Name: eventType, Consumers: []string{"orders"}, Types: []string{eventType},
		Settings: webhook.Endpoint{URL: "https://hooks.example.com/in", Secrets: []webhook.Secret{{Value: hookSecret}}}}, "ann")
	if err == nil {
		_, err = s.EndpointStates.Disable(t.Context(), endpoints.SubscriptionOf(e.ID), endpoints.StateKey, "ann", "")
	}
	if err = errors.Join(err, s.Endpoints.Place(t.Context(), &e)); err != nil {
		t.Fatal(err)
	}
	return e.ID
}

func TestEndpointAlertsBeforeItsWaitingEventsArePurged(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Relay(outbox.RelayConfig{Retention: 2 * time.Minute})
		env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), ignoreEvent))
		s, _ := watching(t, env)
		waits, idle := disabledEndpoint(t, s, "order.created"), disabledEndpoint(t, s, "order.paid")
		runEndpoints(t, env)
		row := env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
		alerts := func(id string) bool {
			st, err := s.EndpointStates.Get(t.Context(), endpoints.SubscriptionOf(id), endpoints.StateKey)
			if err != nil {
				t.Fatal(err)
			}
			return slices.ContainsFunc(subhealth.Endpoint{ID: id, State: st}.Conditions(time.Now()), func(c subhealth.Condition) bool {
				return c.Level == subhealth.Attention && strings.Contains(c.Evidence, "purges")
			})
		}
		time.Sleep(time.Minute)
		if alerts(waits) {
			t.Error("the endpoint alerts after half of the retention")
		}
		time.Sleep(50 * time.Second)
		env.Row(row.ID) // it is not purged yet
		if !alerts(waits) || alerts(idle) {
			t.Errorf("the endpoint with a waiting event alerts: %t; the one without: %t", alerts(waits), alerts(idle))
		}
		e, err := s.Endpoints.Get(t.Context(), waits)
		e.Types = []string{"order.paid"} // so the waiting event leaves the queue without a request
		_, err2 := s.Endpoints.Update(t.Context(), e, "ann")
		_, err3 := s.EndpointStates.Enable(t.Context(), endpoints.SubscriptionOf(waits), endpoints.StateKey, "ann", "")
		if err := errors.Join(err, err2, err3); err != nil {
			t.Fatal(err)
		}
		meshtest.Await(t, "the alert to end", func() bool { return !alerts(waits) })

		const former = "00000000-0000-4000-8000-000000000001"
		_, err = env.Pool.Exec(t.Context(), `update mesh.meta set former_sources = '{`+former+`}'`)
		err2 = s.EndpointStates.NotePurge(t.Context(), endpoints.SubscriptionOf(idle), endpoints.StateKey, former, time.Now())
		err3 = s.EndpointStates.NotePurge(t.Context(), endpoints.SubscriptionOf(waits), endpoints.StateKey, "a retired outbox", time.Now())
		_, err4 := s.EndpointStates.Enable(t.Context(), endpoints.SubscriptionOf(waits), endpoints.StateKey, "ann", "")
		if err := errors.Join(err, err2, err3, err4); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		if alerts(idle) || alerts(waits) {
			t.Errorf("the alert of a former id stays: %t; the dismissed one of a retired outbox: %t", alerts(idle), alerts(waits))
		}
	})
}

func TestOnlyTheOriginalDatabaseRestoresEndpoints(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		relay, stopRelay := env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the relay to give the outbox its id", func() bool { return relay.Stats().Active })
		stopRelay()
		s, _ := watching(t, env)
		id := disabledEndpoint(t, s, "order.created")
		comesBack := func() bool {
			time.Sleep(5 * time.Second)
			if err := s.Mesh.JetStream().DeleteKeyValue(t.Context(), s.Mesh.Names.WebhooksBucket()); err != nil {
				t.Fatal(err)
			}
			meshtest.On(t, env.Pool, env.NC)
			time.Sleep(time.Minute)
			_, err := s.Endpoints.Get(t.Context(), id)
			return err == nil
		}
		if !comesBack() {
			t.Fatal("the original has not restored the endpoint")
		}
		env.SwitchToCopy()
		if comesBack() {
			t.Error("a copy that nobody has adopted has restored the endpoint")
		}
	})
}

// loseWebhooks replaces the streams of the endpoints and their queues with empty ones.
func loseWebhooks(t *testing.T, env *meshtest.Env) {
	m := env.NewMesh()
	if err := errors.Join(m.JetStream().DeleteKeyValue(t.Context(), m.Names.WebhooksBucket()), m.JetStream().DeleteStream(t.Context(), hookstream.Of(m.Names).Queues())); err != nil {
		t.Fatal(err)
	}
	meshtest.On(t, env.Pool, env.NC)
}

//test:slow
func TestPhysicalCloneRestoresNoEndpointByItself(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		exec := func(statements string) {
			if _, err := env.Pool.Exec(t.Context(), statements); err != nil {
				t.Fatal(err)
			}
		}
		exec(`create table public.started as select pg_postmaster_start_time() as at;
			alter function pg_catalog.pg_postmaster_start_time() rename to real_start_time;
			create function pg_catalog.pg_postmaster_start_time() returns timestamptz language sql stable as 'table public.started'`)
		env.Relay(outbox.RelayConfig{})
		s, stop := watching(t, env)
		id := disabledEndpoint(t, s, "order.created")
		for _, step := range []struct {
			name                        string
			newPostgres, newAdmin, back bool
		}{
			{"a clone", true, true, false},
			{"the same Postgres", false, true, true},
			{"an admin server that has seen the former store", true, false, true},
		} {
			time.Sleep(20 * time.Second)
			if step.newAdmin {
				stop()
			}
			loseWebhooks(t, env)
			if step.newPostgres {
				exec(`update public.started set at = at + interval '1 s'`)
			}
			if step.newAdmin {
				s, stop = watching(t, env)
			}
			time.Sleep(100 * time.Second)
			lost, _ := s.Backup.Lost(t.Context()) // which alerts
			if _, err := s.Endpoints.Get(t.Context(), id); (err == nil) != step.back || (lost == 0) != step.back {
				t.Errorf("%s: reading the endpoint gives %v, and %d documents are lost", step.name, err, lost)
			}
			if err := s.Backup.Restore(t.Context(), false, func(backup.Restored) {}); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestEndpointThatCannotBeRestoredKeepsOnlyItsOwnTopics(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, ctx := meshtest.New(t), t.Context()
		env.Relay(outbox.RelayConfig{})
		s, _ := watching(t, env)
		_, err := s.Endpoints.Create(ctx, endpoints.Endpoint{Name: "acme", Consumers: []string{endpoints.TopicsConsumer}, Types: []string{"order.paid"},
			Settings: webhook.Endpoint{URL: "https://hooks.example.com/in", Secrets: []webhook.Secret{{Value: hookSecret}}}}, "ann")
		time.Sleep(5 * time.Second)
		loseWebhooks(t, env)
		_, err2 := env.Pool.Exec(ctx, `update mesh.admin_backup set sealed = null where key like 'endpoint.%'`)
		time.Sleep(30 * time.Second)
		store := subscribers.Open(s.Mesh.JetStream(), s.Mesh.Names)
		_, err3 := store.Update(ctx, []string{endpoints.TopicsConsumer}, func(sub *subscribers.Subscriber) bool {
			sub.Change("order.unwanted", subscribers.Topic{}, time.Now())
			return true
		})
		time.Sleep(20 * time.Second)
		stored, err4 := store.Get(ctx, endpoints.TopicsConsumer)
		if err := errors.Join(err, err2, err3, err4); err != nil {
			t.Fatal(err)
		}
		if got := stored[0].Active(); !slices.Equal(got, []string{"order.paid"}) {
			t.Errorf("endpoints subscribe to %v", got)
		}
	})
}

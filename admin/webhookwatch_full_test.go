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
	"jetmesh/internal/testkit/faketime"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// watching runs the parts of an admin server that look after webhooks.
func watching(t *testing.T, env *meshtest.Env) *admin.Service {
	a, err := admin.New(admin.Config{DB: env.Pool, Mesh: env.NewMesh(), Logger: env.Log, Anonymous: true, BackupKey: meshtest.BackupKey})
	if err != nil {
		t.Fatal(err)
	}
	env.Run("admin", a.KeepWebhooks)
	return a.Service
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
		s := watching(t, env)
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
	})
}

func TestOnlyTheOriginalDatabaseRestoresEndpoints(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		relay, stopRelay := env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the relay to give the outbox its id", func() bool { return relay.Stats().Active })
		stopRelay()
		s := watching(t, env)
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

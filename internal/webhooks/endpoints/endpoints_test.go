//go:build full

package endpoints_test

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// A receiver notes the ids of the events that it is sent with a right signature.
type receiver struct {
	*httptest.Server
	mu      sync.Mutex
	secrets []string
	status  int // that it answers; 0: 200
	got     []string
	wrong   int
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{secrets: []string{secret}}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if _, err := webhook.Verify(req, r.secrets...); err != nil {
			r.wrong++
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if r.status != 0 {
			w.WriteHeader(r.status)
			return
		}
		r.got = append(r.got, req.Header.Get(webhook.HeaderEventID))
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) set(status int, secrets ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status, r.secrets = status, secrets
}

func (r *receiver) has(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Contains(r.got, id)
}

func (f *fixture) write(eventType string) (id string) {
	e := meshtest.Event("webhook")
	e.Type = eventType
	return f.Write(e)[0].Row.ID
}

// An event reaches every endpoint whose filter it matches, those made before the runner and while it runs; what changes is followed without
// a restart, and the user webhook of nats.conf may do all that is needed.
//
//test:race
func TestEndpointsAreFollowedWhileTheRunnerRuns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	all, orders, late := newReceiver(t), newReceiver(t), newReceiver(t)
	first := f.create(endpoints.Endpoint{Name: "all", Settings: settings(all.URL)})
	f.create(endpoints.Endpoint{Name: "orders", Types: []string{"order.*"}, Settings: settings(orders.URL)})
	f.run()
	order, payment := f.write("order.created"), f.write("payment.made")
	meshtest.Await(t, "both endpoints to be sent the order", func() bool { return all.has(order) && orders.has(order) && all.has(payment) })
	f.AwaitStatus(order, outbox.StatusDispatched)

	third := f.create(endpoints.Endpoint{Name: "late", Types: []string{"order.paid"}, Settings: settings(late.URL)})
	paid := f.write("order.paid")
	meshtest.Await(t, "three endpoints to be sent it", func() bool { return all.has(paid) && orders.has(paid) && late.has(paid) })
	if orders.has(payment) || late.has(order) {
		t.Error("an endpoint was sent what does not match its filter")
	}

	if _, err := f.registry.Rotate(t.Context(), third.ID, "a secret that is refused", 24, 0, "ann"); !errors.As(err, new(*mesh.FieldError)) {
		t.Errorf("an overlap without a unit: got %v, want a FieldError", err)
	}

	// Another secret, with the old one for a while.
	if _, err := f.registry.Rotate(t.Context(), third.ID, "a new secret of the tests", time.Hour, 0, "ann"); err != nil {
		t.Fatal(err)
	}
	late.set(0, "a new secret of the tests")
	rotated := f.write("order.paid")
	meshtest.Await(t, "a request signed with the new secret", func() bool { return late.has(rotated) })
	late.set(0, secret)
	still := f.write("order.paid")
	meshtest.Await(t, "a request signed with the old secret as well", func() bool { return late.has(still) })

	// Disabled, it keeps its events.
	if _, err := f.states.Disable(t.Context(), endpoints.SubscriptionOf(first.ID), endpoints.StateKey, "ann", "at night"); err != nil {
		t.Fatal(err)
	}
	alert := `jetmesh_webhook_endpoint_disabled{endpoint="default",subscription="` + endpoints.SubscriptionOf(first.ID) + `"}`
	meshtest.Await(t, "the runner to know", func() bool { return promtest.Gather(t, f.metrics)[alert] == 1 })
	kept := f.write("order.paid")
	meshtest.Await(t, "the others to be sent it", func() bool { return orders.has(kept) && late.has(kept) })
	if all.has(kept) {
		t.Error("a disabled endpoint was sent an event")
	}
	if _, err := f.states.Enable(t.Context(), endpoints.SubscriptionOf(first.ID), endpoints.StateKey, "ann", ""); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the enabled endpoint to be sent what was kept", func() bool { return all.has(kept) })

	// Removed, it is sent nothing more.
	if _, err := f.registry.Remove(t.Context(), third.ID, 0); err != nil {
		t.Fatal(err)
	}
	gone := f.write("order.paid")
	meshtest.Await(t, "the others to be sent it", func() bool { return orders.has(gone) && all.has(gone) })
	if late.has(gone) {
		t.Error("a removed endpoint was sent an event")
	}
	if denied := f.roles.Denied(); len(denied) > 0 {
		t.Errorf("the server denied %s", strings.Join(denied, "\n"))
	}
}

// 410 Gone disables the endpoint for all processes; what came of requests is listed, newest first, without secrets.
func TestGoneEndpointIsDisabledAndItsAttemptsAreListed(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r := newReceiver(t)
	e := f.create(endpoints.Endpoint{Name: "gone", Settings: settings(r.URL + "/hooks?token=s3cr3t-t0ken")})
	stop := f.run()
	sent := f.write("order.created")
	log := endpoints.Attempts{Mesh: f.m}
	// An attempt is noted after its answer, so the next one could overtake it.
	meshtest.Await(t, "the first attempt to be listed", func() bool {
		list, err := log.List(t.Context(), e.ID, 10, 0)
		return err == nil && len(list) > 0 && r.has(sent)
	})
	r.set(http.StatusGone, secret)
	refused := f.write("order.created")
	meshtest.Await(t, "the endpoint to be disabled", func() bool {
		st, err := f.states.Get(t.Context(), endpoints.SubscriptionOf(e.ID), endpoints.StateKey)
		return err == nil && st.Disabled && strings.Contains(st.Reason, "410")
	})
	var list []endpoints.Attempt
	meshtest.Await(t, "two attempts to be listed", func() (ok bool) {
		var err error
		list, err = log.List(t.Context(), e.ID, 10, 0)
		return err == nil && len(list) == 2
	})
	if a := list[0]; a.EventID != refused || a.Succeeded || a.Status != 410 || a.ErrorCode != webhook.CodeGone || a.EventType != "order.created" || a.Number != 1 || strings.Contains(a.Error, "t0ken") {
		t.Errorf("the latest attempt is %+v, want a first attempt that failed with 410 and shows no token", a)
	}
	if a := list[1]; a.EventID != sent || !a.Succeeded || a.Status != 200 || a.Duration <= 0 || a.StartedAt.IsZero() {
		t.Errorf("the first attempt is %+v, want a 200 with its start and duration", a)
	}
	if older, err := log.List(t.Context(), e.ID, 1, list[0].Seq); err != nil || len(older) != 1 || older[0].EventID != sent {
		t.Errorf("List before the latest = %+v, %v; want only the first attempt", older, err)
	}

	// Its metric outlives the process, and not the endpoint.
	alert := `jetmesh_webhook_endpoint_disabled{endpoint="default",subscription="` + endpoints.SubscriptionOf(e.ID) + `"}`
	await := func(want map[string]float64) {
		t.Helper()
		meshtest.Await(t, "the metrics", func() bool { return maps.Equal(promtest.Gather(t, f.metrics), want) })
	}
	meshtest.Await(t, "the alert", func() bool { return promtest.Gather(t, f.metrics)[alert] == 1 })
	stop()
	await(map[string]float64{})
	f.run()
	await(map[string]float64{alert: 1})
	if _, err := f.registry.Remove(t.Context(), e.ID, 0); err != nil {
		t.Fatal(err)
	}
	await(map[string]float64{})
}

// An endpoint that is away holds up no shutdown: its events go back at once.
func TestRunnerEndsWhileEventsWaitForAnEndpoint(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r := newReceiver(t)
	r.set(http.StatusServiceUnavailable, secret)
	e := f.create(endpoints.Endpoint{Name: "away", MaxRetries: 100, Settings: settings(r.URL)})
	stop := f.run()
	for range 40 { // more than open its circuit breaker
		f.write("order.created")
	}
	meshtest.Await(t, "attempts to fail", func() bool {
		list, err := endpoints.Attempts{Mesh: f.m}.List(t.Context(), e.ID, 100, 0)
		return err == nil && len(list) >= 20
	})
	stop()
	r.set(0, secret)
	last := f.write("order.created")
	f.run()
	meshtest.Await(t, "everything to be sent", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return len(slices.Compact(slices.Sorted(slices.Values(r.got)))) == 41 && slices.Contains(r.got, last)
	})
}

// What is wrong with an endpoint is told by field, all at once; secrets are in no error and no text.
func TestRegistryRejectsInvalidEndpoints(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, err := f.registry.Create(t.Context(), endpoints.Endpoint{
		Consumers: []string{"a b"}, Types: []string{"order.*.x"}, MaxRetries: -1,
		Settings: webhook.Endpoint{URL: "ftp://example.com/s3cr3t", Secrets: []webhook.Secret{{Value: "s3cr3t"}}, Method: "GET"},
	}, "ann")
	for _, field := range []string{"name", "consumers", "types", "maxRetries", "url", "method", "secrets"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("got an error that does not name %s: %v", field, err)
		}
	}
	if err != nil && strings.Contains(err.Error(), "s3cr3t") {
		t.Errorf("the error reveals a secret: %v", err)
	}

	made := f.create(endpoints.Endpoint{Name: "one", Settings: webhook.Endpoint{
		URL: "https://example.com/hooks/s3cr3t", Secrets: []webhook.Secret{{Value: secret}}, Headers: map[string]string{"Authorization": "Bearer s3cr3t"},
	}})
	shown := made.Shown()
	if shown.Settings.URL != "https://example.com/…" || shown.Settings.Headers["Authorization"] != endpoints.Hidden || shown.Settings.Secrets[0].Value != endpoints.Hidden {
		t.Errorf("Shown has URL %s and headers %v, want the path, header values and secret masked", shown.Settings.URL, shown.Settings.Headers)
	}
	shown.Name = "two"
	shown.Settings.Secrets = nil
	changed, err := f.registry.Update(t.Context(), shown, "bob")
	if err != nil || changed.Name != "two" || changed.Settings.URL != made.Settings.URL || changed.Settings.Headers["Authorization"] != "Bearer s3cr3t" ||
		changed.Settings.Secrets[0].Value != secret || changed.UpdatedBy != "bob" || !changed.CreatedAt.Equal(made.CreatedAt) {
		t.Errorf("Update with masked values = %+v, %v; want the new name and the stored URL, header and secret", changed, err)
	}
	if _, err := f.registry.Update(t.Context(), shown, "bob"); !errors.Is(err, mesh.ErrConflict) {
		t.Errorf("Update at an old revision = %v, want ErrConflict", err)
	}
	elsewhere := changed.Shown()
	elsewhere.Settings.URL = "https://thief.example.com/"
	if _, err := f.registry.Update(t.Context(), elsewhere, "bob"); err == nil || !strings.Contains(err.Error(), "headers have only a masked value") {
		t.Errorf("Update to another host with masked headers = %v, want a refusal", err)
	}
	for want, edit := range map[string]func(*webhook.Endpoint){
		"url is a masked value":            func(s *webhook.Endpoint) { s.URL += "/v2" },
		"headers have only a masked value": func(s *webhook.Endpoint) { s.Headers["Authorization"] = "Bearer " + endpoints.Hidden },
		"oauth.tokenUrl is a masked value": func(s *webhook.Endpoint) {
			s.Headers = nil
			s.OAuth = &webhook.OAuth{TokenURL: s.URL + "/v2", ClientID: "shop", ClientSecret: "s3cr3t"}
		},
	} {
		partly := changed.Shown()
		partly.Revision = 0
		partly.Settings.Secrets = nil
		edit(&partly.Settings)
		if _, err := f.registry.Update(t.Context(), partly, "bob"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Update with a partly masked value = %v, want %q", err, want)
		}
	}
	changed.Consumers = []string{"orders"}
	if _, err := f.registry.Update(t.Context(), changed, "bob"); err == nil || !strings.Contains(err.Error(), "consumers cannot be changed") {
		t.Errorf("Update with other consumers = %v, want a refusal", err)
	}
	if _, err := f.registry.Get(t.Context(), "*"); !errors.Is(err, endpoints.ErrNotFound) {
		t.Errorf("Get with a wildcard = %v, want ErrNotFound", err)
	}
}

// While an endpoint is disabled its events lose no attempt, wherever they were when that happened: those with a single one arrive once it is
// enabled, of two processes that run it.
func TestDisabledEndpointSpendsNoAttempt(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r := newReceiver(t)
	r.set(http.StatusGone, secret)
	to := settings(r.URL)
	to.Concurrency = 1
	e := f.create(endpoints.Endpoint{Name: "gone", MaxRetries: 1, Settings: to})
	stop := f.run()
	f.write("order.created")
	tap := endpoints.SubscriptionOf(e.ID)
	disabled := func() bool {
		st, err := f.states.Get(t.Context(), tap, endpoints.StateKey)
		return err == nil && st.Disabled
	}
	meshtest.Await(t, "the endpoint to be disabled", disabled)
	var waiting []string
	for range 20 {
		waiting = append(waiting, f.write("order.created"))
	}
	f.run()
	stop()
	r.set(0, secret)
	if _, err := f.states.Enable(t.Context(), tap, endpoints.StateKey, "ann", "they are back"); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "everything that waited to be sent", func() bool {
		return !slices.ContainsFunc(waiting, func(id string) bool { return !r.has(id) })
	})
	list, err := endpoints.Attempts{Mesh: f.m}.List(t.Context(), e.ID, 100, 0)
	if err != nil || slices.ContainsFunc(list, func(a endpoints.Attempt) bool { return a.Number != 1 }) {
		t.Errorf("got attempts %+v, error %v; want only first attempts", list, err)
	}
}

// Whatever operators do to an endpoint meanwhile, each event arrives, signed with a secret of then, with the one attempt that it has. Two
// processes run it.
//
//test:race
func TestEndpointIsChangedWhileItIsSentEvents(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r := newReceiver(t)
	e := f.create(endpoints.Endpoint{Name: "busy", MaxRetries: 1, Settings: settings(r.URL)})
	f.run()
	f.run()
	tap := endpoints.SubscriptionOf(e.ID)
	known, sent := []string{secret}, []string(nil)
	for round := range 6 {
		for range 10 {
			sent = append(sent, f.write("order.created"))
		}
		known = append(known, fmt.Sprintf("secret number %d", round))
		r.set(0, known...)
		changed, err := f.registry.Rotate(t.Context(), e.ID, known[len(known)-1], time.Hour, 0, "ann")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.states.Disable(t.Context(), tap, endpoints.StateKey, "ann", "a moment"); err != nil {
			t.Fatal(err)
		}
		sent = append(sent, f.write("order.created"))
		changed.Settings.Concurrency = 1 + round
		if _, err := f.registry.Update(t.Context(), changed, "bob"); err != nil {
			t.Fatal(err)
		}
		if _, err := f.states.Enable(t.Context(), tap, endpoints.StateKey, "ann", "go on"); err != nil {
			t.Fatal(err)
		}
	}
	meshtest.Await(t, "every event to arrive", func() bool {
		return !slices.ContainsFunc(sent, func(id string) bool { return !r.has(id) })
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.wrong > 0 {
		t.Errorf("%d requests had an invalid signature, want none", r.wrong)
	}
}

//go:build full

package webhook_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// One that works now and then goes on.
func TestEndpointWithNothingButFailuresIsDisabled(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	down := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, _ int) { w.WriteHeader(http.StatusBadGateway) })
	shaky := newReceiver(t, func(w http.ResponseWriter, _ *http.Request, n int) {
		if n%2 == 1 {
			w.WriteHeader(http.StatusBadGateway)
		}
	})
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	to := func(r *receiver) webhook.Endpoint {
		e := endpoint(r.URL)
		e.DisableAfter = 100 * time.Millisecond
		return e
	}
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{
		Endpoint: to(shaky), Endpoints: map[string]webhook.Endpoint{"order.down": to(down)}, Mesh: m, MaxAttempts: 1000, Backoff: mesh.Backoff{Base: 40 * time.Millisecond, Cap: 40 * time.Millisecond},
	}))
	event := meshtest.Event("webhook")
	event.Type = "order.down"
	id := env.Write(event)[0].Row.ID
	states := webhook.NewStates(m)
	meshtest.Await(t, "the endpoint to be disabled", func() bool {
		env.AwaitStatus(env.Write(meshtest.Event("webhook"))[0].Row.ID, outbox.StatusDispatched)
		st, err := states.Get(t.Context(), "webhook", "order.down")
		if st.Disabled && (!strings.HasPrefix(st.Reason, "nothing but failures since 2") || st.ChangedBy != webhook.ChangedBySelf || st.ChangedAt.IsZero()) {
			t.Fatalf("state = %+v, want it disabled by jetmesh, with a time and the failures as its reason", st)
		}
		return err == nil && st.Disabled
	})
	meshtest.Await(t, "its event to wait", func() bool {
		row, _ := env.Row(id)
		return row.ErrorCode == webhook.CodeDisabled && row.NextRetryAt != nil
	})
	if st, err := states.Get(t.Context(), "webhook", "default"); err != nil || st.Disabled {
		t.Errorf("the other endpoint is %+v (error %v), want enabled", st, err)
	}
}

// An endpoint may be disabled: until that can be read it is sent nothing, and its events wait.
func TestNothingIsSentBeforeTheStateIsKnown(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	r := newReceiver(t, nil)
	m, err := mesh.New(env.NC, mesh.Config{Prefix: "other"}) // whose bucket is not there
	if err != nil {
		t.Fatal(err)
	}
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{Endpoint: endpoint(r.URL), Mesh: m}))
	id := env.Write(meshtest.Event("webhook"))[0].Row.ID
	if row := env.AwaitStatus(id, outbox.StatusFailed); row.ErrorCode != webhook.CodeUnavailable || row.RetryCount != 0 || len(r.all()) > 0 {
		t.Errorf("got row %+v after %d requests; want CodeUnavailable, no retries and no requests", row, len(r.all()))
	}
	if err := engine.Of(m).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
}

func TestReplayRightAfterEnableSendsEveryEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	states := webhook.NewStates(m)
	if _, err := states.Disable(t.Context(), "webhook", "default", "ann", ""); err != nil {
		t.Fatal(err)
	}
	env.Relay(outbox.RelayConfig{})
	env.Handle(webhook.Subscription(webhook.Config{Endpoint: endpoint(newReceiver(t, nil).URL), Mesh: m}))
	var targets []operator.Target
	for _, w := range env.Write(meshtest.Event("webhook"), meshtest.Event("webhook"), meshtest.Event("webhook"), meshtest.Event("webhook")) {
		targets = append(targets, operator.Target{ID: env.AwaitStatus(w.Row.ID, outbox.StatusFailed).ID})
	}
	if _, err := states.Enable(t.Context(), "webhook", "default", "ann", ""); err != nil {
		t.Fatal(err)
	}
	for i, r := range (operator.Operator{DB: env.Pool, Mesh: m}).DecideMany(t.Context(), operator.OpReplay, targets, operator.Action{By: "ann"}) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		env.AwaitStatus(targets[i].ID, outbox.StatusDispatched)
	}
}

package webhook_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/testkit/meshtest"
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
		Endpoint: to(shaky), Endpoints: map[string]webhook.Endpoint{"order.down": to(down)}, Mesh: m, MaxRetries: 1000, Backoff: mesh.Backoff{Base: 40 * time.Millisecond, Cap: 40 * time.Millisecond},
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

func TestFailuresCountSinceTheLatestSuccessOrEnable(t *testing.T) {
	t.Parallel()
	const after = 120 * time.Hour // the default
	failed := errors.New("no answer")
	for name, test := range map[string]struct {
		between func(webhook.Lane)
		starts  bool // the time starts anew
	}{
		"nothing":           {func(webhook.Lane) {}, false},
		"a success":         {func(l webhook.Lane) { l.Note(nil) }, true},
		"another's success": {func(l webhook.Lane) { l.Change((*webhook.State).Succeed) }, true},
		"a person's enable": {func(l webhook.Lane) {
			l.Change(func(st *webhook.State) bool { *st = webhook.State{ChangedAt: time.Now()}; return true })
		}, true},
		"a success not kept": {func(l webhook.Lane) {
			st := l.State()
			l.Note(nil)
			l.Change(func(now *webhook.State) bool { *now = st; return true })
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := webhook.NewLane(webhook.Endpoint{URL: "https://example.com"})
				fail := func(last time.Duration) {
					for end := time.Now().Add(last); time.Now().Before(end); time.Sleep(time.Hour) {
						l.Note(failed)
					}
				}
				fail(after - time.Hour)
				test.between(l)
				fail(3 * time.Hour)
				if st := l.State(); st.Disabled == test.starts {
					t.Errorf("state soon after = %+v, want Disabled %v", st, !test.starts)
				}
				fail(after)
				if st := l.State(); !st.Disabled {
					t.Errorf("final state = %+v, want disabled", st)
				}
			})
		})
	}
}

// What was under way when an operator enabled an endpoint says nothing of it any more, and of one that is disabled nothing is noted: each
// change of its state is told to people.
func TestRequestsFromBeforeAStateChangeAreIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := webhook.NewLane(webhook.Endpoint{URL: "https://example.com"})
		began := time.Now()
		time.Sleep(time.Second)
		l.Change(func(st *webhook.State) bool {
			*st = webhook.State{ChangedBy: "ann", ChangedAt: time.Now()}
			return true
		})
		l.NoteSince(began, webhook.ErrGone)
		if st := l.State(); st.Disabled {
			t.Errorf("an answer to an old request disabled it: %+v", st)
		}
		time.Sleep(time.Second)
		l.Note(webhook.ErrGone)
		disabled := l.State()
		if !disabled.Disabled {
			t.Error("an answer to a new request did not disable it")
		}
		for range 3 {
			time.Sleep(time.Hour)
			l.Note(errors.New("no answer"))
		}
		if st := l.State(); st != disabled {
			t.Errorf("the state changed from %+v to %+v, want no change", disabled, st)
		}
	})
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
	if err := m.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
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
	var targets []outbox.Target
	for _, w := range env.Write(meshtest.Event("webhook"), meshtest.Event("webhook"), meshtest.Event("webhook"), meshtest.Event("webhook")) {
		targets = append(targets, outbox.Target{ID: env.AwaitStatus(w.Row.ID, outbox.StatusFailed).ID})
	}
	if _, err := states.Enable(t.Context(), "webhook", "default", "ann", ""); err != nil {
		t.Fatal(err)
	}
	for i, r := range (outbox.Operator{DB: env.Pool, Mesh: m}).DecideMany(t.Context(), outbox.OpReplay, targets, outbox.Action{By: "ann"}) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		env.AwaitStatus(targets[i].ID, outbox.StatusDispatched)
	}
}

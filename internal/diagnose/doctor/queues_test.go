//go:build full

package doctor_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

func TestLateAndFullWebhookQueuesAreNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m, err := mesh.New(p.NC, mesh.Config{})
	must(err)
	store := hookqueue.Of(m)
	for _, queue := range []string{"hook_late", "hook_late", "hook_full", "hook_paused"} {
		e := meshtest.Event("webhook")
		e.ID = uuid.NewString()
		e.Source = "test"
		e.Time = time.Now()
		must(store.Register(t.Context(), queue, nil))
		must(store.Enqueue(t.Context(), queue, e, ""))
	}
	must(store.AddGap(t.Context(), "hook_full", hookqueue.Gap{Source: "test", Since: time.Now().Add(-3*time.Hour - time.Minute), Events: 40}))
	_, err = engine.Of(m).Registry.PauseSubscription(t.Context(), "hook_paused", time.Now().Add(time.Hour), "")
	must(err)

	p.cfg.Behind = time.Nanosecond
	_, by := examine(t, p.cfg)
	if f := expect(t, by, "webhooks late", doctor.Warning, "2 events waiting, the oldest for"); !strings.Contains(f.Advice, "role webhook") {
		t.Errorf("got advice %q, want the role webhook, which does not run", f.Advice)
	}
	expect(t, by, "webhooks full", doctor.Warning, "41 events are waiting, the oldest for 3h")
	expect(t, by, "webhooks paused", doctor.Warning, "paused until")
	expect(t, by, "webhooks queues", doctor.Warning, "no admin server")

	must(store.ReplaceWitness(t.Context(), "test", hookqueue.Witness{}, hookqueue.Witness{Number: 1}))
	for queue, age := range map[string]time.Duration{"hook_restarted": 0, "hook_unrepaired": time.Hour} {
		must(store.Register(t.Context(), queue, nil))
		must(store.AddGap(t.Context(), queue, hookqueue.Gap{Source: "test", Since: time.Now().Add(-age), Until: time.Now().Add(-age), Lost: true}))
	}
	_, by = examine(t, p.cfg)
	expect(t, by, "webhooks unrepaired", doctor.Warning, "NATS may have lost some")
	for _, name := range []string{"webhooks queues", "webhooks restarted"} {
		if f, found := by[name]; found {
			t.Errorf("got %+v, want no finding", f)
		}
	}
}

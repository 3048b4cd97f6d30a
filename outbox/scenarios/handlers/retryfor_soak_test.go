//go:build full && soak

package handlers

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSoakRetryForOutlastsSixHours(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) { outlastOutage(t, 6*time.Hour, mesh.Backoff{}, 10*time.Minute) })
}

// The events have one attempt, so they reach the lasting state of an outage at once. Each then fails again.
func TestSoakRetryForOfManyEventsLeavesRoomForOthers(t *testing.T) {
	const events = 100_000
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	_, env.NC = natstest.Start(t)
	fixture.RequireNoError(t, engine.Of(env.NewMesh()).Topology.ApplyTopology(env.Context(), mesh.Topology{MaxBytes: 1 << 30, MaxDeadBytes: 64 << 20, MaxLedger: 512 << 20}))
	var calls atomic.Int64
	var up atomic.Bool
	labels := mesh.Handle(mesh.RawRoute("labels", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		calls.Add(1)
		if up.Load() {
			return nil
		}
		return fmt.Errorf(`Post "https://api.carrier.example/v2/labels": dial tcp 203.0.113.7:443: %w`, errPartnerDown)
	})
	labels.MaxAttempts = 1
	labels.RetryFor = 24 * time.Hour
	labels.Backoff.Cap = time.Minute
	arrived := make(chan struct{}, 1)
	m, _ := env.Handle(labels, mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		arrived <- struct{}{}
		return nil
	}))
	env.Relay(outbox.RelayConfig{})
	fixture.InsertBulk(t, env, "labels", 200, events)

	var waits []time.Duration
	ticks := time.NewTicker(500 * time.Millisecond)
	defer ticks.Stop()
	for ; calls.Load() < 2*events; <-ticks.C {
		env.Write(meshtest.Event("mail"))
		written := time.Now()
		<-arrived
		waits = append(waits, time.Since(written))
	}
	slices.Sort(waits)
	t.Logf("the other subscriber's %d events waited %s in the median, %s at the 99th percentile, and %s at most",
		len(waits), waits[len(waits)/2], waits[len(waits)*99/100], waits[len(waits)-1])
	for _, name := range []string{m.Names.EventsStream(), "KV_" + m.Names.FailuresBucket(), m.Names.DeadStream()} {
		stream, err := m.JetStream().Stream(env.Context(), name)
		fixture.RequireNoError(t, err)
		info := stream.CachedInfo()
		t.Logf("%s: %d messages, %d of %d MiB", name, info.State.Msgs, info.State.Bytes>>20, info.Config.MaxBytes>>20)
		if int64(info.State.Bytes) > info.Config.MaxBytes/2 {
			t.Errorf("%s is over half full", name)
		}
	}
	up.Store(true)
	back := time.Now()
	for ; env.Count(outbox.StatusDispatched) < events+len(waits); <-ticks.C {
		if n := scan[int](t, env, `select count(*) from mesh.outbox where tracked_status = 'failed' and next_retry_at is null`); n > 0 {
			t.Fatalf("%d events are exhausted", n)
		}
	}
	t.Logf("all were handled %s after the outage", time.Since(back))
}

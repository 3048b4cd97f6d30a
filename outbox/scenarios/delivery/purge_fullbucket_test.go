//go:build full

package delivery

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// fillRecords leaves the bucket of failure records less than a tenth of its room.
func fillRecords(t *testing.T, m *mesh.Mesh) {
	t.Helper()
	stream, err := m.JetStream().Stream(t.Context(), "KV_"+m.Names.FailuresBucket())
	if err != nil {
		t.Fatal(err)
	}
	cfg := stream.CachedInfo().Config
	cfg.MaxBytes = 200_000
	if _, err := m.JetStream().UpdateStream(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	for i := range 46 {
		if _, err := m.JetStream().Publish(t.Context(), fmt.Sprintf("$KV.%s.gone.%d", m.Names.FailuresBucket(), i), make([]byte, 4000)); err != nil {
			t.Fatal(err)
		}
	}
}

// While the bucket of failure records has no room, an event that fails leaves its handler's place to others, and its row counts its attempts,
// so that it has as many as ever. Operators work as ever.
func TestFullBucketOfRecordsStopsNobody(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var runs atomic.Int32
	var mended atomic.Bool
	sub := mesh.Handle(mesh.RawRoute("labels", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID != "bad" || mended.Load() {
			return nil
		}
		runs.Add(1)
		return errors.New("out of paper")
	})
	sub.Concurrency = 1
	sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	m, _ := env.Handle(sub)
	fillRecords(t, m)

	bad, good := meshtest.Event("labels"), meshtest.Event("labels")
	bad.AggregateID = "bad"
	bad.MaxRetries = 3
	written := env.Write(bad, bad, good)
	for _, w := range written[:2] {
		var row store.Row
		var attempts []operator.Attempt
		meshtest.Await(t, "the event to be exhausted", func() bool {
			row, attempts = env.Row(w.Row.ID)
			return row.Status == outbox.StatusFailed && row.NextRetryAt == nil && len(attempts) == 3
		})
		if row.RetryCount != 3 || row.ErrorMessage != "out of paper" || attempts[0].ErrorMessage != "out of paper" {
			t.Errorf("row %+v, attempts %+v; want RetryCount 3 and the error 'out of paper' in both", row, attempts)
		}
		if rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "labels", w.Row.ID); rec != nil || err != nil {
			t.Errorf("record %+v, %v; want no record", rec, err)
		}
	}
	env.AwaitStatus(written[2].Row.ID, outbox.StatusDispatched)
	if n := runs.Load(); n != 6 {
		t.Errorf("%d runs of two events with three attempts each", n)
	}

	mended.Store(true)
	op := operator.Operator{DB: env.Pool, Mesh: m}
	if _, err := op.Replay(t.Context(), written[0].Row.ID, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	if _, err := op.Skip(t.Context(), written[1].Row.ID, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(written[0].Row.ID, outbox.StatusDispatched)
	env.AwaitStatus(written[1].Row.ID, outbox.StatusSkipped)
}

// When room gets short, records of what is settled go before their time, and those of what is open stay.
func TestSettledRecordsMakeRoomForOpenOnes(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	p := fixture.Purger(t, env, fixture.Week, 2*fixture.Week)
	source := scan[string](t, env, `select source_id::text from mesh.meta`)
	put := func(id, status string, age time.Duration) {
		rec := &meshtype.Record{EventID: id, Subscription: "orders", Source: source, Consumer: "orders", EventType: "order.created", Status: status, UpdatedAt: time.Now().Add(-age)}
		if err := engine.Of(m).Ledger.Decide(t.Context(), rec, 0); err != nil {
			t.Fatal(err)
		}
	}
	put("open", meshtype.RecordFailed, time.Hour)
	put("settled", meshtype.RecordDispatched, time.Hour)
	put("young", meshtype.RecordSkipped, 0)
	for i, want := range []int{3, 2} {
		if err := p.Ledger(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := fixture.Records(t, m); len(got) != want || got["orders.open"] == "" || got["orders.young"] == "" {
			t.Errorf("round %d: records %v", i, got)
		}
		fillRecords(t, m)
	}
}

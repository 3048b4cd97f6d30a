package mesh

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/mesh/meshtype"
)

// A process that still runs under the old name may write a record between its copy and the purge.
func TestRenamePurgesOnlyWhatItHasCopied(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	m, err := New(nc, Config{})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.topology.ApplyTopology(t.Context(), meshtype.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20}); err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	revisions := map[string]uint64{}
	for _, id := range []string{"a", "b"} {
		if revisions[id], err = m.ledger.Store(ctx, &meshtype.Record{EventID: id, Subscription: "old", Status: meshtype.RecordFailed}, 0); err != nil {
			t.Fatal(err)
		}
	}
	copied, err := m.ledger.MoveRecords(ctx, "old", "new", nil)
	if err != nil || len(copied) != 2 {
		t.Fatal(copied, err)
	}
	if _, err := m.ledger.Store(ctx, &meshtype.Record{EventID: "b", Subscription: "old", Status: meshtype.RecordFailed, RetryCount: 1}, revisions["b"]); err != nil {
		t.Fatal(err)
	}
	if err := kv.Purge(ctx, m.bus.JS, "KV_"+m.Names.FailuresBucket(), copied...); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][2]bool{"old": {false, true}, "new": {true, true}} {
		for i, id := range []string{"a", "b"} {
			if rec, _, err := m.ledger.Record(ctx, name, id); err != nil || (rec != nil) != want[i] {
				t.Errorf("%s at %s: %+v, %v", id, name, rec, err)
			}
		}
	}
}

// Rename, refilter and removal delete the durable next. With a stale checkpoint, handled events would run again.
func TestCheckpointOfAnUnreadableDurableIsAnError(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	m, err := New(nc, Config{})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.topology.ApplyTopology(t.Context(), meshtype.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20}); err != nil {
		t.Fatal(err)
	}
	if err := m.bus.JS.DeleteStream(t.Context(), m.Names.EventsStream()); err != nil {
		t.Fatal(err)
	}
	if _, err := m.registry.checkpointNow(t.Context(), m.Names.OwnerDurable("orders")); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("the error is %v, want that of the failed lookup", err)
	}
}

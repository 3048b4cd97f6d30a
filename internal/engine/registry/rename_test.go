//go:build full

package registry

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
)

// A process that still runs under the old name may write a record between its copy and the purge.
func TestRenamePurgesOnlyWhatItHasCopied(t *testing.T) {
	t.Parallel()
	reg := newRegistry(t)
	ctx := t.Context()
	var err error
	revisions := map[string]uint64{}
	for _, id := range []string{"a", "b"} {
		if revisions[id], err = reg.ledger.Store(ctx, &meshtype.Record{EventID: id, Subscription: "old", Status: meshtype.RecordFailed}, 0); err != nil {
			t.Fatal(err)
		}
	}
	copied, err := reg.ledger.MoveRecords(ctx, "old", "new", nil)
	if err != nil || len(copied) != 2 {
		t.Fatal(copied, err)
	}
	if _, err := reg.ledger.Store(ctx, &meshtype.Record{EventID: "b", Subscription: "old", Status: meshtype.RecordFailed, RetryCount: 1}, revisions["b"]); err != nil {
		t.Fatal(err)
	}
	if err := kv.Purge(ctx, reg.bus.JS, "KV_"+reg.bus.Names.FailuresBucket(), copied...); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][2]bool{"old": {false, true}, "new": {true, true}} {
		for i, id := range []string{"a", "b"} {
			if rec, _, err := reg.ledger.Record(ctx, name, id); err != nil || (rec != nil) != want[i] {
				t.Errorf("%s at %s: %+v, %v", id, name, rec, err)
			}
		}
	}
}

// Rename, refilter and removal delete the durable next. With a stale checkpoint, handled events would run again.
func TestCheckpointOfAnUnreadableDurableIsAnError(t *testing.T) {
	t.Parallel()
	reg := newRegistry(t)
	if err := reg.bus.JS.DeleteStream(t.Context(), reg.bus.Names.EventsStream()); err != nil {
		t.Fatal(err)
	}
	if _, err := reg.checkpointNow(t.Context(), reg.bus.Names.OwnerDurable("orders")); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("the error is %v, want that of the failed lookup", err)
	}
}

// newRegistry returns a registry on a server of its own, with the mesh's streams.
func newRegistry(t *testing.T) *Registry {
	t.Helper()
	_, nc := natstest.Start(t)
	m, err := mesh.New(nc, mesh.Config{Instance: "test", Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	b := bus.New(m)
	sizes := mesh.Topology{MaxBytes: 64 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 64 << 20}
	if _, err := topology.New(b, sizes, false).Apply(t.Context(), sizes); err != nil {
		t.Fatal(err)
	}
	return New(b, ledger.New(b))
}

//go:build full

package mesh_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// Many records are read and written as single ones are: by compare-and-set, also where there is none or none any more.
func TestManyRecordsAreReadAndDecided(t *testing.T) {
	t.Parallel()
	e := start(t)
	m := e.mesh(mesh.Config{})
	const n = 700 // more than one message of decisions has
	ids := make([]string, n)
	list := make([]ledger.Recorded, n)
	for i := range ids {
		ids[i] = fmt.Sprintf("event-%d", i)
		list[i].Record = &meshtype.Record{EventID: ids[i], Subscription: "orders", Consumer: "orders", Generation: 1, Status: meshtype.RecordReplaying}
	}
	decide := func(list []ledger.Recorded, conflict func(i int) bool) {
		t.Helper()
		opened, errs := engine.Of(m).Ledger.DecideMany(t.Context(), list, false)
		if len(opened) != 2 {
			t.Errorf("%d messages of decisions", len(opened))
		}
		for i, err := range errs {
			if want := conflict(i); want != errors.Is(err, mesh.ErrConflict) || !want && err != nil {
				t.Fatalf("record %d: %v", i, err)
			}
		}
	}
	decide(list, func(int) bool { return false })
	decide(list, func(int) bool { return true }) // by revisions that say that there are none

	gone := n - 1
	e.store(&nats.Msg{Subject: e.recordSubject("orders", ids[gone]), Header: nats.Header{"KV-Operation": {"DEL"}}})
	read, err := engine.Of(m).Ledger.Records(t.Context(), "orders", append([]string{"unknown"}, ids...))
	if err != nil || read[0].Record != nil || read[0].Revision != 0 {
		t.Fatalf("got %+v, %v; want no record and revision 0", read[0], err)
	}
	read = read[1:]
	for i, id := range ids {
		rec, revision, err := engine.Of(m).Ledger.Record(t.Context(), "orders", id)
		if err != nil || revision == 0 || read[i].Revision != revision || (rec == nil) != (i == gone) || (read[i].Record == nil) != (rec == nil) {
			t.Fatalf("record %d: %+v, not %+v of revision %d; %v", i, read[i], rec, revision, err)
		}
		if rec != nil && (read[i].EventID != id || read[i].Generation != 1) {
			t.Fatalf("record %d: %+v", i, read[i].Record)
		}
	}
	for i := range list {
		next := *list[i].Record
		next.Generation = 2
		list[i] = ledger.Recorded{Record: &next, Revision: read[i].Revision}
	}
	list[5].Revision--
	decide(list, func(i int) bool { return i == 5 })
}

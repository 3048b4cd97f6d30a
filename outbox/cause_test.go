package outbox_test

import (
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/message/lineage"
	"jetmesh/mesh"
)

// A stored message may have the row's whole tracestate, with the cause in it.
func TestTheCauseIsNeitherSentNorInherited(t *testing.T) {
	t.Parallel()
	e := meshtest.Event("orders")
	e.ID = "b"
	e.TraceParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	e.TraceState = "jetmesh=a,vendor=1"
	header := e.Header()
	if got := header.Get("tracestate"); got != "vendor=1" {
		t.Errorf("sent tracestate %q, want vendor=1", got)
	}
	header.Set("tracestate", e.TraceState)
	if got, err := mesh.ParseMessage(header, e.Payload); err != nil || got.TraceState != "vendor=1" {
		t.Errorf("received tracestate %q (%v), want vendor=1", got.TraceState, err)
	}
	var next mesh.Event
	next.Trace(e.TraceContext(lineage.Handling(t.Context(), lineage.Cause{ID: "b"}, nil)))
	if next.TraceState != "jetmesh=b,vendor=1" {
		t.Errorf("the next event has tracestate %q, want jetmesh=b,vendor=1", next.TraceState)
	}
}

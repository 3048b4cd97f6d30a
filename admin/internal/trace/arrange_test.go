package trace

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
)

// event returns an event that was written in a given second, and its handler, which ran for half a second.
func event(id, parent string, second int64, state string) []client.TraceNode {
	at := time.Unix(second, 0)
	return []client.TraceNode{
		{Id: id, Kind: client.TraceNodeEvent, Parent: parent, TraceId: "t", At: at},
		{Id: id + "/", Kind: client.TraceNodeHandler, Parent: id, TraceId: "t", At: at, TookMs: 500, State: state},
	}
}

func outline(nodes []client.TraceNode) string {
	var lines []string
	for _, n := range nodes {
		lines = append(lines, fmt.Sprintf("%d %s %s", n.Depth, n.Kind, n.Id))
	}
	return strings.Join(lines, ", ")
}

func TestPartsOfSeveralOutboxesFormOneTree(t *testing.T) {
	t.Parallel()
	shop := arrangeByCause(slices.Concat(event("c", "b/", 3, "retrying"), event("a", "", 1, "handled")))
	billing := arrangeByCause(slices.Concat(event("b", "a/", 2, "handled"), event("d", "a/audit", 4, "handled")))
	if got, want := outline(shop), "0 request request:t, 1 event a, 2 handler a/, 1 missing b/, 2 event c, 3 handler c/"; got != want {
		t.Errorf("one outbox gave\n%s, want\n%s", got, want)
	}
	whole := arrangeByCause(slices.Concat(billing, shop, shop))
	want := "0 request request:t, 1 event a, 2 handler a/, 3 event b, 4 handler b/, 5 event c, 6 handler c/, 2 handler a/audit, 3 event d, 4 handler d/"
	if got := outline(whole); got != want {
		t.Errorf("both outboxes gave\n%s, want\n%s", got, want)
	}
	if request := whole[0]; request.State != "retrying" || request.TookMs != 3500 {
		t.Errorf("the request is %s and took %v ms, want retrying and 3500", request.State, request.TookMs)
	}
}

func TestEventsThatCauseEachOtherAreListedOnce(t *testing.T) {
	t.Parallel()
	got := outline(arrangeByCause(slices.Concat(event("a", "b/", 1, ""), event("b", "a/", 2, ""), event("c", "c/", 3, ""))))
	if want := "0 request request:t, 1 event a, 2 handler a/, 3 event b, 4 handler b/, 1 event c, 2 handler c/"; got != want {
		t.Errorf("got\n%s, want\n%s", got, want)
	}
}

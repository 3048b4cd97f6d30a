package operate

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"jetmesh/admin/client"
)

func TestPrintTree(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	const id = "019b7c9e-0000-7000-8000-000000000001"
	nodes := []client.TraceNode{
		{Id: "r", Kind: "request", TraceId: "t-1", At: at, State: "exhausted", TookMs: 2500},
		{Id: "a", Parent: "r", Depth: 1, Kind: "event", Name: "order.placed", AggregateType: "order", AggregateId: "O-\x1b2", Outbox: "shop", At: at},
		{Id: "a/", Parent: "a", Depth: 2, Kind: "handler", Name: "billing", State: "handled", At: at.Add(3e6), WaitedMs: 3, TookMs: 12},
		{Id: "b", Parent: "a/", Depth: 3, Kind: "event", Name: "invoice.due", AggregateType: "invoice", AggregateId: "I-1", Outbox: "billing", At: at.Add(4e6),
			State: "scheduled", NotBefore: at.Add(time.Hour)},
		{Id: "c/", Parent: "a", Depth: 2, Kind: "handler", Name: "mail", State: "exhausted", At: at.Add(2e9), WaitedMs: 2000, TookMs: 500, Failures: 3,
			ErrorCode: "timeout", RecordId: id},
	}
	var b strings.Builder
	if err := PrintTree(&b, nodes, nil, 100); err != nil {
		t.Fatal(err)
	}
	want := `Request t-1 at 2026-01-02T03:04:05.000Z: exhausted, 2.5s
STEP                              OUTBOX   STATE      START   WAITED  TOOK
└ order.placed of order O-\x1b2   shop                +0ms
  ├ handler billing                        handled    +3.0ms  3.0ms   12ms
  │ └ invoice.due of invoice I-1  billing  scheduled  +4.0ms
  │     due at 2026-01-02T04:04:05Z
  └ handler mail                           exhausted  +2.0s   2.0s    500ms
      timeout (3 failed attempts): ` + id + "\n"
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", &b, want)
	}

	nodes = nodes[:1]
	for depth := 1; depth < 100; depth++ {
		nodes = append(nodes, client.TraceNode{Id: fmt.Sprint(depth), Parent: nodes[depth-1].Id, Depth: depth, Kind: "event", At: at.Add(time.Minute),
			Name: "subscription.renewal.reminder.requested", AggregateType: "subscription", AggregateId: id, Outbox: strings.Repeat("o", 60),
			State: "no subscribers", WaitedMs: 999, TookMs: 999, ErrorCode: "handler_error", RecordId: id})
	}
	b.Reset()
	if err := PrintTree(&b, nodes, nil, 100); err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(b.String(), "\n") {
		if n := utf8.RuneCountInString(line); n > 100 {
			t.Fatalf("a line of a long chain has %d columns, want at most 100:\n%s", n, line)
		}
	}
}

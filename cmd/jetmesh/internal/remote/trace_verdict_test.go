package remote

import (
	"encoding/json"
	"testing"

	"jetmesh/admin/client"
)

func TestVerdictSaysWhatBecameOfAnID(t *testing.T) {
	t.Parallel()
	subscriptions := func() []client.Subscription {
		return []client.Subscription{{Name: "shop", Kind: "owner", Exists: true, Consumers: []string{"fax"}, Health: &client.SubscriptionHealth{State: "no-process", Level: "attention"}}}
	}
	const handled = `{"kind": "handler", "depth": 2, "own": true, "name": "billing", "state": "handled"}`
	for _, test := range []struct{ want, nodes, items string }{
		{want: "O-3 was handled everywhere", nodes: handled},
		{want: "O-3 has no handler", nodes: `{"kind": "event", "depth": 1, "own": true}`},
		{want: "O-3 stopped at mail and 1 other step: no template", nodes: `{"kind": "handler", "name": "stats", "tap": true, "state": "exhausted"},
			{"kind": "handler", "name": "print", "state": "retrying"}, {"kind": "handler", "name": "mail", "state": "exhausted", "errorCode": "x", "error": "no template\nstack"}`},
		{want: "O-3 is retrying at the flow gift: timeout", nodes: `{"kind": "handler", "name": "flow-gift", "state": "retrying", "errorCode": "timeout"}`},
		{want: "O-3 waits for fax, which has no process", nodes: `{"kind": "handler", "name": "fax", "state": "in flight"}`},
		{want: "O-3 has waited 5m for fax, which has no process", nodes: `{"kind": "handler", "name": "fax", "state": "in flight", "waitedMs": 300000}`},
		{want: "O-3 waits for mail", nodes: `{"kind": "handler", "name": "mail", "state": "pending"}`},
		{want: "O-3 waits for mail and 1 other step", nodes: `{"kind": "handler", "name": "mail", "state": "waiting"}, {"kind": "handler", "name": "sms", "state": "in flight"}`},
		{want: "O-3 is running at mail", nodes: `{"kind": "handler", "name": "mail", "state": "running"}`},
		{want: "O-3 was skipped at mail", nodes: `{"kind": "request", "traceId": "t"}, {"kind": "handler", "depth": 2, "own": true, "name": "mail", "state": "skipped", "traceId": "t"}`},
		{want: "O-3 waits for acme, which is disabled", nodes: handled, items: `{"kind": "waiting", "details": {"waitsFor": "acme", "why": "is disabled"}}`},
		{want: "O-3 needs attention in ship", nodes: handled, items: `{"kind": "saga", "sagaId": "s", "details": {"name": "ship", "outcome": "dead"}}`},
		{want: "O-3 is in ship, which is undoing", nodes: handled, items: `{"kind": "saga", "sagaId": "s", "details": {"name": "ship", "outcome": "aborting"}}`},
		{want: "O-3 was undone in ship", nodes: handled, items: `{"kind": "saga", "sagaId": "s", "details": {"name": "ship", "outcome": "compensated"}}`},
		{want: "O-3 has order.paid, which is exhausted", nodes: handled, items: `{"kind": "event", "eventId": "e", "details": {"eventType": "order.paid", "state": "exhausted"}}`},
	} {
		var tree client.TraceTree
		var trace client.Trace
		if err := json.Unmarshal([]byte(`{"nodes": [`+test.nodes+`]}`), &tree); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal([]byte(`{"items": [`+test.items+`]}`), &trace); err != nil {
			t.Fatal(err)
		}
		if got := (findings{&trace, &tree, recordsOf(&trace), subscriptions}).verdictOn("O-3").sentence; got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}

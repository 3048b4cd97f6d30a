//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTreeTakesTheCauseFromAWriterInSQL(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	first := env.Write(stepEvent("python", "order.placed", "O-1"))[0].Row
	for i, cause := range []string{first.ID, "no id", "019b7c9e-0000-7000-8000-000000000001"} {
		const write = `select mesh.write('mail', $1, 'thing', 'T-1', '1'::text, trace_id => $2, tracestate => 'jetmesh=' || $3)`
		if _, err := env.Pool.Exec(t.Context(), write, fmt.Sprint("step", i), first.TraceID, cause); err != nil {
			t.Fatal(err)
		}
	}
	s.awaitTree("/trace/"+first.TraceID+"/tree", "request pending", ".missing", "..step2", "...mail pending",
		".order.placed", "..python pending", "...step0", "....mail pending", ".step1", "..mail pending")
}

func TestTreeNamesWhatItLeavesOut(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	for range 11 {
		env.Write(stepEvent("mail", "order.changed", "O-1"))
	}
	tree := as[client.TraceTree](s, s.token, "GET", "/trace/O-1/tree", "", 200)
	if len(tree.Nodes) != 10*3 || !slices.Contains(tree.Incomplete, "requests beyond the latest 10") {
		t.Errorf("got %d steps, incomplete %q; want 10 requests of 3 steps, and a note", len(tree.Nodes), tree.Incomplete)
	}
	oldest := env.Write(slices.Repeat([]mesh.Event{stepEvent("mail", "order.imported", "O-2")}, 250)...)[0].Row.ID
	tree = as[client.TraceTree](s, s.token, "GET", "/trace/"+oldest+"/tree", "", 200)
	if !slices.ContainsFunc(tree.Nodes, func(n client.TraceNode) bool { return n.Matches && n.RecordId == oldest }) ||
		!slices.Contains(tree.Incomplete, "events beyond 200 of one request") {
		t.Errorf("got %d steps, incomplete %q; want the event that was asked for, and a note", len(tree.Nodes), tree.Incomplete)
	}
}

func TestTreeShowsAFlowsDeadlineButNotItsPurge(t *testing.T) {
	t.Parallel()
	env, shop := openFlowShop(t)
	s := serve(t, env)
	for id, wantTimer := range map[string]bool{shop.Done("O-1"): false, shop.Waiting("O-2"): true} {
		tree := as[client.TraceTree](s, s.token, "GET", "/trace/"+id+"/tree", "", 200)
		if got := slices.ContainsFunc(tree.Nodes, func(n client.TraceNode) bool { return n.Name == "flow.timer" }); got != wantTimer {
			t.Errorf("got %+v; want a timer: %v", tree.Nodes, wantTimer)
		}
	}
	all, others := as[client.EventPage](s, s.token, "GET", "/scheduled-events", "", 200), as[client.EventPage](s, s.token, "GET", "/scheduled-events?withoutFlows=true", "", 200)
	if len(all.Items) == 0 || len(others.Items) > 0 {
		t.Errorf("%d events are scheduled, %d without those of flows; want some and none", len(all.Items), len(others.Items))
	}
}

// The outboxes share no aggregate id, so only the trace id leads from one to the next.
func TestTreeCrossesOutboxes(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	mail := serve(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.env.NC))
	mail.awaitToken(shop.rootID())
	mail.token = shop.token
	billing.env.Handle(outbox.Handle(outbox.New(billing.env.Pool), mesh.Topic[[]byte]{Type: "order.placed", Codec: mesh.Raw}.Subscriber("billing", mesh.FromOldest), writes(stepEvent("mail", "invoice.issued", "I-1"))))
	mail.env.Handle(outbox.Handle(outbox.New(mail.env.Pool), mesh.RawRoute("mail", mesh.AnyType), writes(stepEvent("", "mail.sent", "M-1"))))
	for _, s := range []*server{shop, billing, mail} {
		s.env.Relay(outbox.RelayConfig{})
	}
	err := outbox.New(shop.env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
		return writes(stepEvent("", "order.placed", "O-1"), stepEvent("", "cart.emptied", "C-1"))(t.Context(), tx, mesh.Delivery[[]byte]{})
	})
	if err != nil {
		t.Fatal(err)
	}
	chain := []string{"request handled", ".order.placed", "..billing handled", "...invoice.issued", "....mail handled", ".....mail.sent no subscribers"}
	outboxes, nodes := map[string]bool{}, mail.awaitTree("/trace/O-1/tree?outbox=*", chain...).Nodes
	for _, n := range nodes[1:] {
		outboxes[n.Outbox] = true
	}
	shop.awaitTree("/trace/M-1/tree?outbox=*", slices.Concat([]string{"request"}, chain[1:])...)
	if len(outboxes) != 3 || outboxes[""] {
		t.Errorf("the steps are in the outboxes %v, want three names", outboxes)
	}
	billing.awaitTree("/trace/I-1/tree", "request handled", ".missing", "..invoice.issued", "...mail handled")

	// The shop alone cannot tell that the order has caused this event.
	const write = `select mesh.write('nobody', 'order.closed', 'thing', 'X-1', '1'::text, trace_id => $1, tracestate => 'jetmesh=' || $2)`
	if _, err := shop.env.Pool.Exec(t.Context(), write, nodes[0].TraceId, nodes[3].RecordId); err != nil {
		t.Fatal(err)
	}
	shop.awaitTree("/trace/O-1/tree?outbox=*", slices.Concat([]string{"request pending"}, chain[1:], []string{".....order.closed", "......nobody pending"})...)

	billing.stop()
	partial := shop.awaitTree("/trace/"+nodes[0].TraceId+"/tree?outbox=*", "request pending", ".cart.emptied no subscribers",
		".missing", "..mail.sent no subscribers", "..order.closed", "...nobody pending", ".order.placed", "..billing handled")
	silent := slices.IndexFunc(partial.Asked, func(o client.OutboxAnswer) bool { return !o.Answered })
	if silent < 0 || !slices.Contains(partial.Incomplete, "outbox "+partial.Asked[silent].Name) {
		t.Errorf("got asked %+v, incomplete %q; want both to name the stopped outbox", partial.Asked, partial.Incomplete)
	}
}

func TestTraceShowsTheRunOfOnExhausted(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	handler := mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no such address"))
	})
	env.Handle(mesh.OnExhausted(handler, func(_ context.Context, d mesh.Delivery[[]byte], _ error) error {
		if d.Attempt == 2 {
			return errors.New("the mail is down")
		}
		return nil
	}))
	env.Relay(outbox.RelayConfig{})
	env.Write(stepEvent("shipping", "order.placed", "O-1"))
	s.awaitTree("/trace/O-1/tree", "request exhausted", ".order.placed", "..shipping (OnExhausted) handled", "..shipping exhausted")
	timeline := string(s.ask("GET", base+"/trace/O-1", "").body)
	for _, want := range []string{"attempt 1 failed: handler_error", "attempt 2: OnExhausted failed: the mail is down", "attempt 3: OnExhausted ran"} {
		if !strings.Contains(timeline, want) {
			t.Errorf("no %q in %s", want, timeline)
		}
	}
}

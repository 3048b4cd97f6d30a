//go:build full

package flow_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// A gateway notes its calls outside of any transaction.
type gateway struct {
	mu    sync.Mutex
	calls map[string][]string // by flow
	hang  chan struct{}       // ends the charge of the item "hangs"
}

func (g *gateway) note(d mesh.Delivery[item]) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.calls[d.AggregateID] = append(g.calls[d.AggregateID], d.Type)
}

func (g *gateway) callsOf(id string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return strings.Join(g.calls[id], " ")
}

func (g *gateway) charge(ctx context.Context, _ pgx.Tx, d mesh.Delivery[item]) (string, error) {
	g.note(d)
	switch d.Data.Name {
	case "dear":
		return "", flow.Refused("no funds")
	case "book":
		return "R", nil
	case "hangs":
		select {
		case <-g.hang:
		case <-ctx.Done():
		}
	}
	return "", mesh.Permanent(errors.New("504 Gateway Timeout"))
}

func (g *gateway) refund(_ context.Context, _ pgx.Tx, d mesh.Delivery[item]) error {
	g.note(d)
	return nil
}

func newGateway() *gateway { return &gateway{calls: map[string][]string{}, hang: make(chan struct{})} }

// toBank returns a request or an undo as the flow would send it again.
func toBank(w *world, id, op, expires string) mesh.Event {
	return mesh.Event{Consumer: "bank", Type: map[string]string{"forward": "charge", "compensate": "refund"}[op], AggregateType: "order", AggregateID: id,
		Payload: []byte(`{"Name":"book"}`), Headers: map[string]string{
			flowstate.HeaderKey: w.row(id).Steps[0].Key, flowstate.HeaderOp: op, flowstate.HeaderReplyTo: "flow-order", flowstate.HeaderExpires: expires,
		}}
}

func (w *world) undoText(id string) string {
	history := w.row(id).History
	return history[slices.IndexFunc(history, func(e flowstate.Entry) bool { return e.Kind == flowstate.EntryUndoDone })].Text
}

func TestUndoOfAnOutsideCallRunsOnceUnlessTheRequestWasRefused(t *testing.T) {
	w, g, def := newWorld(t), newGateway(), define(chargeStep, shippedStep)
	box := outbox.New(w.Pool)
	w.Handle(w.runner(def).Subscription(), flow.Handle(box, charge, g.charge), flow.HandleUndoAlways(box, refund, g.refund))
	const never = "2999-01-01T00:00:00Z"
	for id, want := range map[string]string{"book": "charge refund", "lost": "charge refund", "dear": "charge"} {
		w.start(def, id, id)
		meshtest.Await(t, "the charge", func() bool { return g.callsOf(id) == "charge" })
		switch id {
		case "book":
			w.await(id, "running shipped")
			w.act(id, flowstate.ActionUndo)
		case "lost":
			w.fire(id)
		}
		w.await(id, "undone")
		w.deliver(toBank(w, id, "compensate", never))
		w.deliver(toBank(w, id, "forward", never))
		if got := g.callsOf(id); got != want {
			t.Errorf("flow %s has made the calls %q, want %q", id, got, want)
		}
	}
	if text := w.undoText("lost"); text != "" {
		t.Errorf("the undo that ran has the text %q", text)
	}

	w.start(def, "hangs", "hangs")
	meshtest.Await(t, "the charge", func() bool { return g.callsOf("hangs") == "charge" })
	w.fire("hangs")
	meshtest.Await(t, "the undo to wait for the request", func() bool {
		return query[bool](w, `select exists (select from pg_stat_activity where datname = current_database() and wait_event = 'transactionid')`)
	})
	if got := g.callsOf("hangs"); got != "charge" {
		t.Errorf("got the calls %q while the charge hangs", got)
	}
	close(g.hang)
	w.await("hangs", "undone")
	if got := g.callsOf("hangs"); got != "charge refund" {
		t.Errorf("got the calls %q after the charge has failed", got)
	}
}

func TestExpiredUndoOfAnOutsideCallNeedsARecord(t *testing.T) {
	w, g, def := newWorld(t), newGateway(), define(chargeStep, shippedStep)
	box := outbox.New(w.Pool)
	w.Handle(w.runner(def).Subscription(), flow.Handle(box, charge, g.charge), flow.HandleUndoAlways(box, refund, g.refund))
	w.start(def, "book", "book")
	w.start(def, "lost", "lost")
	w.await("book", "running shipped")
	meshtest.Await(t, "the charge", func() bool { return g.callsOf("lost") == "charge" })
	w.deliver(toBank(w, "book", "compensate", "2001-01-01T00:00:00Z"))
	w.deliver(toBank(w, "lost", "compensate", "2001-01-01T00:00:00Z"))
	if got := g.callsOf("book") + ", " + g.callsOf("lost"); got != "charge refund, charge" {
		t.Errorf("got the calls %q", got)
	}
	w.wantCount(`mesh.outbox where aggregate_id = 'lost' and event_type = 'flow.undo-refused'`, 1)
}

func TestHistorySaysThatAnUndoFoundNothing(t *testing.T) {
	w, g, def := newWorld(t), newGateway(), define(chargeStep)
	box := outbox.New(w.Pool)
	w.Handle(w.runner(def).Subscription(), flow.Handle(box, charge, g.charge), flow.HandleUndo(box, refund, g.refund))
	w.start(def, "lost", "lost")
	meshtest.Await(t, "the charge", func() bool { return g.callsOf("lost") == "charge" })
	w.fire("lost")
	w.await("lost", "undone")
	w.act("lost", flowstate.ActionErase)
	if calls, text := g.callsOf("lost"), w.undoText("lost"); calls != "charge" || text != flowstate.NoRequestRecorded {
		t.Errorf("got the calls %q and the text %q", calls, text)
	}
}

//go:build full

package sagatest_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fataltest"
	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

func TestParticipantIsAskedWithoutAFlow(t *testing.T) {
	t.Parallel()
	failing := &fataltest.T{TB: t}
	env := outboxtest.New(failing, outboxtest.Config{Schema: "payments"})
	failing.Fails("no participant handles stock.reserve of depot", func() {
		sagatest.Ask(failing, env, flow.Request[int, int]{Consumer: "depot", Type: "stock.reserve"}, "O-0", 1)
	})
	var balance atomic.Int64
	env.Handle(flow.Handle(env.Outbox, collect, func(_ context.Context, _ pgx.Tx, d mesh.Delivery[int]) (string, error) {
		if err := map[int]error{0: flow.Refused("nothing to pay"), 1: flow.ErrReplyLater, 2: mesh.Permanent(errors.New("broken"))}[d.Data]; err != nil {
			return "", err
		}
		return fmt.Sprint(d.AggregateID, ": ", balance.Add(int64(d.Data))), nil
	}), flow.HandleUndo(env.Outbox, refund, func(_ context.Context, _ pgx.Tx, d mesh.Delivery[int]) error {
		balance.Add(-int64(d.Data))
		return nil
	}))

	paid := sagatest.Ask(failing, env, collect, "O-1", 500)
	paid.Repeat()
	if receipt := paid.RequireReply(); receipt != "O-1: 500" || balance.Load() != 500 {
		t.Errorf("the receipt is %q and the balance %d, want one payment of 500", receipt, balance.Load())
	}
	failing.Fails("want a refusal for payment.collect O-1; the participant's answers:\n  flow.replied", func() { paid.RequireRefusal() })
	paid.Undo(refund)
	paid.Repeat()
	if balance.Load() != 0 {
		t.Errorf("after the undo and a late request the balance is %d, want 0", balance.Load())
	}

	if reason := sagatest.Ask(failing, env, collect, "O-1", 0).RequireRefusal(); reason != "nothing to pay" {
		t.Errorf("the reason is %q", reason)
	}
	failing.Fails("answers: none", func() { sagatest.Ask(failing, env, collect, "O-2", 1).RequireReply() })
	failing.Fails("broken", func() { sagatest.Ask(failing, env, collect, "O-3", 2) })
}

//go:build full

package sagatest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fataltest"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

type order struct {
	Cents   int
	Receipt string
}

var (
	collect = flow.Request[int, string]{Consumer: "payments", Type: "payment.collect"}
	refund  = flow.Undo[int]{Consumer: "payments", Type: "payment.refund"}
	shipped = mesh.Topic[string]{Type: "parcel.shipped", AggregateType: "order"}

	createOrder = flow.Definition[order]{Name: "create-order", Steps: []flow.Step[order]{
		flow.Ask(collect, func(o order) int { return o.Cents }).Within(15 * time.Minute).Undo(refund).
			Apply(func(o *order, receipt string) { o.Receipt = receipt }),
		flow.Await[order](shipped).Within(72 * time.Hour),
	}}
)

func TestFlowRunsWithAnswersOfTheTest(t *testing.T) {
	t.Parallel()
	env, failing := outboxtest.New(t, outboxtest.Config{}), &fataltest.T{TB: t}
	flows := sagatest.RunFlows(failing, env, flow.New(env.Outbox, createOrder))
	flows.Start("O-1", order{Cents: 500})
	if cents := sagatest.Reply(flows, "O-1", collect, "R-1"); cents != 500 {
		t.Errorf("the request asks for %d cents, want 500", cents)
	}
	flows.RequireWaiting("O-1", "parcel.shipped")
	failing.Fails("is running at parcel.shipped\n  started\n  asked payment.collect", func() { flows.Require("O-1", flow.Done) })
	failing.Fails("want the flow to wait at payment.collect", func() { flows.RequireWaiting("O-1", "payment.collect") })
	failing.Fails("want the flow to wait for payment.refund", func() { sagatest.ReplyToUndo(flows, "O-1", refund) })
	failing.Fails(`no flow "O-2"`, func() { flows.Require("O-2", flow.Done) })
	outboxtest.Publish(env, shipped, "O-1", "P-1")
	flows.Settle()
	if got := flows.Require("O-1", flow.Done).Data.Receipt; got != "R-1" {
		t.Errorf("the flow has the receipt %q, want R-1", got)
	}

	flows.Start("O-2", order{})
	sagatest.Refuse(flows, "O-2", collect, "no funds")
	if cause := flows.Require("O-2", flow.Undone).Cause; cause.Reason != "no funds" {
		t.Errorf("the cause is %+v, want the refusal", cause)
	}
}

func TestAdvancePassesTheDeadlinesOfAFlow(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	flows := sagatest.RunFlows(t, env, flow.New(env.Outbox, createOrder))
	flows.Start("O-1", order{Cents: 500})
	env.Advance(10 * time.Minute)
	flows.Settle()
	flows.RequireWaiting("O-1", "payment.collect")
	env.Advance(5 * time.Minute)
	flows.Settle()
	flows.Require("O-1", flow.Undoing)
	env.Advance(flow.DefaultUndoWithin)
	flows.Settle()
	flows.Require("O-1", flow.Dead)
	flows.Retry("O-1")
	sagatest.ReplyToUndo(flows, "O-1", refund)
	if cause := flows.Require("O-1", flow.Undone).Cause; !cause.TimedOut {
		t.Errorf("the cause is %+v, want a deadline", cause)
	}
}

func TestAdvanceLeavesTimeToAnswerAnUndoThatItCauses(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	flows := sagatest.RunFlows(t, env, flow.New(env.Outbox, createOrder))
	flows.Start("answered", order{})
	env.Advance(10 * flow.DefaultUndoWithin)
	sagatest.ReplyToUndo(flows, "answered", refund)
	flows.Require("answered", flow.Undone)

	flows.Start("unanswered", order{})
	env.Advance(20 * time.Hour)
	env.Advance(5 * time.Hour)
	flows.Require("unanswered", flow.Dead)
}

func TestSettleSkipsThePausesOfAFlowThatFails(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var calls, refunds atomic.Int64
	def := createOrder
	// The pauses would take two minutes.
	def.Steps = def.Steps[:1]
	def.MaxAttempts = 8
	runner := flow.New(outbox.NewSQL(env.DB()), def)
	runner.Done = func(context.Context, *sql.Tx, flow.Flow[order]) error { calls.Add(1); return errors.New("no") }
	flows := sagatest.RunFlows(t, env, runner)
	env.Handle(
		flow.Handle(outbox.New(env.Pool), collect, func(context.Context, pgx.Tx, mesh.Delivery[int]) (string, error) { return "R-1", nil }),
		flow.HandleUndo(outbox.New(env.Pool), refund, func(context.Context, pgx.Tx, mesh.Delivery[int]) error { refunds.Add(1); return nil }),
	)
	flows.Start("O-1", order{})
	flows.Require("O-1", flow.Dead)
	flows.Undo("O-1")
	flows.Require("O-1", flow.Undone)
	if calls.Load() != 8 || refunds.Load() != 1 {
		t.Errorf("got %d calls of Done and %d refunds, want 8 and 1", calls.Load(), refunds.Load())
	}
}

func TestAdvancePassesADeadlineThatFollowsASleep(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	steps := []flow.Step[int]{flow.Sleep[int](30 * time.Minute), flow.Await[int](shipped).Within(time.Hour)}
	flows := sagatest.RunFlows(t, env, flow.New(env.Outbox, flow.Definition[int]{Name: "parcel", Steps: steps}))
	flows.Start("1", 0)
	env.Advance(48 * time.Hour)
	flows.Require("1", flow.Undone)
}

func TestAdvancePassesADeadlineThatPrecedesTheAwaitedEvent(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	paid := mesh.Topic[int]{Type: "fee.paid", AggregateType: "fee"}
	steps := []flow.Step[int]{flow.Sleep[int](30 * time.Minute), flow.Await[int](paid).Within(time.Hour)}
	flows := sagatest.RunFlows(t, env, flow.New(env.Outbox, flow.Definition[int]{Name: "fee", Steps: steps}))
	flows.Start("1", 0)
	late := paid.New("1", 0)
	late.NotBefore = time.Now().Add(24 * time.Hour)
	err := env.Outbox.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		_, err := env.Outbox.Publish(ctx, tx, late)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	env.Advance(48 * time.Hour)
	flows.Require("1", flow.Undone)
}

// A loggingTB keeps the lines of Logf.
type loggingTB struct {
	testing.TB
	log logtest.Log
}

func (tb *loggingTB) Logf(format string, args ...any) { fmt.Fprintf(&tb.log, format+"\n", args...) }

func TestAdvanceNamesAnUntilThatMayComeLate(t *testing.T) {
	t.Parallel()
	tb := &loggingTB{TB: t}
	env := outboxtest.New(tb, outboxtest.Config{})
	steps := []flow.Step[time.Time]{
		flow.Sleep[time.Time](time.Hour).Until(func(due time.Time) time.Time { return due.Add(-48 * time.Hour) }),
		flow.Await[time.Time](shipped).Within(time.Hour).Until(func(due time.Time) time.Time { return due }),
	}
	flows := sagatest.RunFlows(t, env, flow.New(env.Outbox, flow.Definition[time.Time]{Name: "rental", Steps: steps}))
	flows.Start("1", time.Now().Add(5*24*time.Hour))
	env.Advance(48 * time.Hour)
	if tb.log.Has("Until") {
		t.Errorf("the first deadline is on time, but the log has %s", &tb.log)
	}
	env.Advance(48 * time.Hour)
	if !tb.log.Has("step parcel.shipped of flow rental", "Until", "72h0m0s late") || strings.Count(tb.log.String(), "Until") != 1 {
		t.Errorf("want one line about the second deadline, got %q", &tb.log)
	}
}

//go:build full

package consoletest

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A payoutBank rejects payouts whose id begins with "bad", and all others until it is back.
type payoutBank struct {
	back atomic.Bool
	paid atomic.Int64
}

func (b *payoutBank) send(_ context.Context, d mesh.Delivery[[]byte]) error {
	switch {
	case strings.HasPrefix(d.AggregateID, "bad"):
		return mesh.Permanent(fmt.Errorf("payout %s: status 422", d.AggregateID))
	case !b.back.Load():
		return mesh.Permanent(fmt.Errorf("payout %s: status 503", d.AggregateID))
	}
	b.paid.Add(1)
	return nil
}

// writePayouts writes 14 good payouts, then 3 bad ones.
func writePayouts(env *meshtest.Env) {
	events := make([]mesh.Event, 17)
	for i := range events {
		id := fmt.Sprintf("good-%d", i)
		if i >= 14 {
			id = fmt.Sprintf("bad-%d", i)
		}
		events[i] = mesh.Event{Consumer: "payouts", Type: "payout.send", AggregateType: "payout", AggregateID: id, Payload: []byte(`{}`)}
	}
	env.Write(events...)
}

// giveReason types into the reason of a bulk action's dialog.
func (b *tab) giveReason(text string) {
	b.t.Helper()
	b.await("the reason to take the focus", func() bool { return eval[bool](b, `document.activeElement.id === 'many-why'`) })
	b.keys(text)
}

//test:slow
func TestMixedGroupIsDecidedVariantByVariant(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var bank payoutBank
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("payouts", "payout.send"), bank.send))
	writePayouts(env)
	env.AwaitCount("failed", 17)

	b := newTab(t, serve(t, env).base, desk)
	b.open("/")
	b.sees("2 different errors · payout good-13: status 503")

	b.press("Search")
	b.await("the search to take the focus", func() bool { return eval[bool](b, `document.activeElement.role === 'combobox'`) })
	b.keys("PAYOUT bad")
	b.confirm("Search errors for")
	b.sees("payout bad-16: status 422")
	b.gone("status 503")
	b.press("Skip all")
	b.sees("Skip 3 events to payouts whose error contains")
	b.confirm("Cancel")

	b.press("Remove Error text filter")
	b.sees("Mixed: 14 × 503, 3 × 422")
	b.press("Skip all")
	b.sees("This group mixes different errors: 14 × 503, 3 × 422")
	b.confirm("Cancel")
	b.press("3 events")
	b.sees("bad-14")
	b.gone("good-")

	b.open("/failures")
	bank.back.Store(true)
	b.press("Skip 3 × 422")
	b.giveReason("invalid accounts" + kb.Tab + "skip 3")
	b.confirm("Skip 3")
	env.AwaitCount("skipped", 3)
	if n := env.Count("failed"); n != 14 {
		t.Errorf("%d events are still failed, want the 14 with status 503", n)
	}
}

func TestVariantOfATapIsReplayedAlone(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var bank payoutBank
	env.Relay(outbox.RelayConfig{})
	tap := mesh.Tap("ledger", mesh.Handle(mesh.RawRoute("payouts", "payout.send"), bank.send))
	env.Handle(mesh.Handle(mesh.RawRoute("payouts", "payout.send"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }), tap)
	s := serve(t, env)
	writePayouts(env)
	meshtest.Await(t, "17 dead letters", func() bool {
		depths, err := engine.Of(s.admin.Service.Mesh).DeadLetters.DeadLetterDepths(t.Context())
		return err == nil && depths["ledger"] == 17
	})
	env.AwaitCount("failed", 17)

	b := newTab(t, s.base, desk)
	b.open("/dead-letters?errorText=Status+422")
	b.sees("bad-14")
	b.gone("good-")
	b.open("/failures")
	b.sees("Mixed: 14 × 503, 3 × 422")
	bank.back.Store(true)
	b.press("Replay 14 × 503")
	b.confirm("Replay 14")
	meshtest.Await(t, "the good payouts", func() bool { return bank.paid.Load() == 14 })
}

func TestTrialOfOneVariantDoesNotVouchForAnother(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var bank payoutBank
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("payouts", "payout.send"), bank.send))
	writePayouts(env)
	env.AwaitCount("failed", 17)
	bank.back.Store(true)

	b := newTab(t, serve(t, env).base, desk)
	b.open("/failures")
	b.press("Try one with 503")
	b.confirm("Replay the rest")
	b.confirm("Replay 13")
	env.AwaitCount("dispatched", 14)
	b.gone("Mixed:")
	b.sees("Try one before replaying all")
}

func TestFailuresBeyondTheListedGroupsAreCounted(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	if _, err := env.Pool.Exec(t.Context(), `
		insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		select gen_random_uuid(), 'payouts', 'payout.send', 'payout', i, '{}', 'application/json', '' from generate_series(1, 1005) i;
		update mesh.outbox set status = 'failed', tracked_status = 'failed', error_code = 'e' || seq, error_message = 'no'`); err != nil {
		t.Fatal(err)
	}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/failures")
	b.sees("1,005 events are exhausted")
	b.sees("Exhausted 1,005")
}

//go:build full

package consoletest

import (
	"context"
	"errors"
	"testing"

	"github.com/chromedp/chromedp"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// exhaustedReceipts starts a mesh with two exhausted events, of the orders O-70001 and O-70002.
func exhaustedReceipts(t *testing.T) (*server, []outbox.Written) {
	t.Helper()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), new(mailServer).send))
	written := env.Write(receipt(1, mesh.NoRetries), receipt(2, mesh.NoRetries))
	env.AwaitCount(outbox.StatusFailed, 2)
	return serve(t, env), written
}

func (s *server) skip(t *testing.T, id string) {
	t.Helper()
	op := operator.Operator{DB: s.env.Pool, Mesh: s.env.NewMesh()}
	if _, err := op.Skip(t.Context(), id, operator.Action{By: "ann", Reason: "paid in cash"}); err != nil {
		t.Fatal(err)
	}
}

// follow goes to an address without loading the console again, as a change of filter does.
func (b *tab) follow(address string) {
	b.t.Helper()
	eval[chromedp.Void](b, `(() => { const a = document.body.appendChild(document.createElement('a')); a.href = %s; a.click() })()`, address)
}

func TestSelectedRowThatWasSkippedMeanwhileIsNotReplayed(t *testing.T) {
	t.Parallel()
	s, written := exhaustedReceipts(t)
	b := newTab(t, s.base, desk)
	b.open("/events?exhausted=true")
	b.sees("O-70002")
	b.press("Select this page")
	b.sees("2 selected")
	s.skip(t, written[0].Row.ID)
	b.press("Replay")
	b.sees("O-70001 is skipped now")
	b.confirm("Cancel")
	b.gone("O-70001")
	b.press("Select this page")
	b.press("Replay")
	b.sees("Replay 1 event?")
}

func TestKeyDoesNotReplayRowThatWasSkippedMeanwhile(t *testing.T) {
	t.Parallel()
	s, written := exhaustedReceipts(t)
	b := newTab(t, s.base, desk)
	b.open("/events?aggregateId=O-70001")
	b.sees("receipt.requested")
	b.keys("p")
	s.skip(t, written[0].Row.ID)
	b.keys("r")
	b.sees("O-70001 is skipped now")
}

func TestSelectionEndsWithItsList(t *testing.T) {
	t.Parallel()
	s, _ := exhaustedReceipts(t)
	b := newTab(t, s.base, desk)
	for path, filter := range map[string]string{"/events": "exhausted=true", "/dead-letters": "subscription=mail"} {
		b.open(path)
		b.sees("O-70001")
		b.press("Select receipt.requested for order O-70001")
		b.sees("1 selected")
		b.follow(path + "?" + filter)
		b.gone("1 selected")
		b.sees("O-70002")
		b.press("Select receipt.requested for order O-70002")
		b.sees("1 selected")
	}
}

func TestCheckboxChangesWithItsClick(t *testing.T) {
	t.Parallel()
	s, _ := exhaustedReceipts(t)
	b := newTab(t, s.base, desk)
	b.open("/events")
	b.sees("O-70001")
	const click = `(() => { const box = document.querySelector('tbody .check'); box.click(); return box.checked })()`
	if !eval[bool](b, click) {
		t.Error("the box is empty after a click, want it ticked")
	}
	b.sees("1 selected")
	// With Shift, a click only adds rows.
	eval[bool](b, `document.querySelector('tbody .check').dispatchEvent(new MouseEvent('click', { shiftKey: true, bubbles: true }))`)
	if eval[bool](b, click) {
		t.Error("the box is ticked after another click, want it empty")
	}
	b.gone("1 selected")
}

//test:slow
func TestDeadLettersFollowTheOutboxSwitch(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	var mail mailServer
	shop.env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), mail.send))
	shop.env.Write(receipt(3, mesh.NoRetries))
	billing.env.Write(receipt(1, mesh.NoRetries), receipt(2, mesh.NoRetries))
	shop.env.AwaitCount(outbox.StatusFailed, 1)
	billing.env.AwaitCount(outbox.StatusFailed, 2)

	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/dead-letters?subscription=mail")
	b.sees("O-70003")
	b.sees("O-70001")
	if got := eval[string](b, `document.querySelector('.switch select').value`); got != "*" {
		t.Errorf("the switch shows %q above the dead letters of all outboxes, want *", got)
	}
	b.open("/dead-letters?subscription=mail&source=shop")
	b.sees("O-70003")
	b.chooseOutbox("billing")
	b.sees("O-70001")
	b.gone("O-70003")
	b.press("Export…")
	b.sees("--outbox billing")
	b.confirm("Cancel")
	b.press("Replay all matching…")
	b.sees("Counted in the outbox billing")
	mail.back.Store(true)
	b.confirm("Replay 2")
	billing.env.AwaitCount(outbox.StatusDispatched, 2)
	if n := shop.env.Count(outbox.StatusFailed); n != 1 {
		t.Errorf("shop has %d failed events, want 1", n)
	}
}

func TestGroupThatAFilterHidesIsNotCalledHandled(t *testing.T) {
	t.Parallel()
	s, _ := exhaustedReceipts(t)
	s.env.Handle(mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no such account"))
	}))
	s.env.Write(meshtest.Event("ledger"))
	s.env.AwaitCount(outbox.StatusFailed, 3)
	b := newTab(t, s.base, desk)
	b.open("/failures")
	b.sees("2 events failing since")
	hiding := b.address() + "&errorText=account"
	b.follow(hiding)
	b.sees("1 event failing since")
	b.open(hiding)
	b.sees("The filters hide this group")
}

//test:slow
func TestUntickingARowEndsAllMatching(t *testing.T) {
	t.Parallel()
	s, _ := exhaustedReceipts(t)
	b := newTab(t, s.base, desk)
	b.open("/events?exhausted=true")
	b.sees("O-70002")
	b.press("Select this page")
	b.press("Select all matching")
	b.sees("Keep only the 2 selected")
	b.press("Select receipt.requested for order O-70001")
	b.gone("All matching")
	b.press("Replay")
	b.sees("Replay 1 event?")
}

//go:build full

package consoletest

import (
	"context"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/flowshop"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// pressIn presses a button in the list item that has a text.
func (b *tab) pressIn(item, button string) {
	b.t.Helper()
	b.await(button+" beside "+item, func() bool {
		return eval[bool](b, `(() => {
			const e = [...document.querySelectorAll('li')].filter((li) => li.innerText.includes(%s)).
				flatMap((li) => [...li.querySelectorAll('button')]).find((e) => e.innerText.trim() === %s)
			e?.click()
			return !!e
		})()`, item, button)
	})
}

// confirmWithReason fills in the reason of the dialog that opens, and confirms it.
func (b *tab) confirmWithReason(reason, button string) {
	b.t.Helper()
	b.await("the dialog to take the focus", func() bool { return eval[bool](b, `document.activeElement.id === 'act-why'`) })
	b.keys(reason)
	b.confirm(button)
}

//test:slow
func TestHangingRunsOfAnotherOutboxAreToldApartAndCancelled(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	started := make(chan string, 3)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		select {
		case started <- d.ID:
		default:
			return nil
		}
		select {
		case <-ctx.Done():
		case <-t.Context().Done():
		}
		return ctx.Err()
	})
	sub.Timeout = time.Hour
	shop.env.Handle(sub)
	written := billing.env.Write(receipt(1, 1), receipt(2, 1))
	own := shop.env.Write(receipt(3, 1))[0].Row.ID

	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/subscriptions/mail")
	b.sees("3 of 16 busy")
	b.pressIn("order O-70002", "Cancel and skip…")
	b.sees("Cancel receipt.requested for order O-70002 in mail?")
	b.confirmWithReason("it hangs", "Cancel and skip")
	b.sees("The handler has stopped. The event is skipped.")
	billing.env.AwaitStatus(written[1].Row.ID, outbox.StatusSkipped)

	b.pressIn("order O-70001", "Cancel and retry…")
	b.confirm("Cancel and retry")
	billing.env.AwaitStatus(written[0].Row.ID, outbox.StatusDispatched)

	b.open("/subscriptions/mail?outbox=billing")
	b.pressIn("order O-70003", "Cancel and skip…")
	b.confirmWithReason("it hangs", "Cancel and skip")
	shop.env.AwaitStatus(own, outbox.StatusSkipped)
}

//test:slow
func TestAnotherOutboxsEventIsSkippedAndReplayedWhereItBlocks(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	var mail mailServer
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), mail.send)
	sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	shop.env.Handle(sub)
	written := billing.env.Write(receipt(1, 5), receipt(2, 5))
	billing.env.AwaitCount(outbox.StatusFailed, 2)
	mail.back.Store(true)

	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/subscriptions/mail")
	b.pressIn("order/O-70001", "Retry now…")
	b.confirm("Replay")
	billing.env.AwaitStatus(written[0].Row.ID, outbox.StatusDispatched)
	b.pressIn("order/O-70002", "Skip…")
	b.confirmWithReason("a mistake", "Skip")
	b.press("Undo: replay")
	b.confirm("Replay")
	billing.env.AwaitStatus(written[1].Row.ID, outbox.StatusDispatched)
}

//test:slow
func TestButtonsOfRecordsReachAnotherOutbox(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	var mail mailServer
	shop.env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), mail.send))
	var ids []string
	for i := range 4 { // one by one, so that the dead letters have this order
		ids = append(ids, billing.env.Write(receipt(i+1, mesh.NoRetries))[0].Row.ID)
		billing.env.AwaitStatus(ids[i], outbox.StatusFailed)
	}
	waiting := billing.env.Write(meshtest.Event("nobody"))[0].Row.ID
	mail.back.Store(true)

	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/dead-letters/1")
	b.press("Replay…")
	b.confirm("Replay")
	billing.env.AwaitStatus(ids[0], outbox.StatusDispatched)
	b.open("/dead-letters/2")
	b.press("Discard…")
	b.confirmWithReason("a duplicate", "Discard")
	b.sees("Discarded the dead letter")
	b.open("/events/" + ids[2])
	b.press("Mark as handled…")
	b.confirmWithReason("sent by hand", "Mark as handled")
	billing.env.AwaitStatus(ids[2], outbox.StatusDispatched)
	b.open("/events/" + waiting)
	b.press("Mark as failed…")
	b.confirmWithReason("nobody takes it", "Mark as failed")
	b.sees("as failed")

	b.open("/events/" + ids[3])
	b.press("Skip…")
	b.confirmWithReason("a mistake", "Skip")
	b.sees("Undo: replay")
	b.chooseOutbox("shop")
	b.press("Undo: replay")
	b.confirm("Replay")
	billing.env.AwaitStatus(ids[3], outbox.StatusDispatched)
}

//test:slow
func TestButtonsOfSchedulesFlowsAndSagasReachAnotherOutbox(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	first, second := receipt(1, 0), receipt(2, 0)
	first.NotBefore = time.Now().Add(50 * time.Hour)
	second.NotBefore = first.NotBefore
	scheduled := billing.env.Write(first, second)
	flows := flowshop.Open(t, billing.env)
	dead, waiting, flagged := flows.Dead("O-1"), flows.Waiting("O-2"), flows.Flagged("O-3")
	sagas := billing.env.Shop()
	sagas.Sell(t.Context(), "place-order")
	sagas.Pass(t.Context())
	var saga string
	if err := billing.env.Pool.QueryRow(t.Context(), `select id::text from mesh.saga`).Scan(&saga); err != nil {
		t.Fatal(err)
	}

	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/scheduled/" + scheduled[0].Row.ID + "?outbox=billing")
	b.press("Reschedule…")
	b.sees("Due (UTC)")
	eval[bool](b, `(due.value = '2199-01-02T03:04:05', due.dispatchEvent(new Event('input')))`)
	b.confirm("Reschedule")
	b.sees("2199-01-02 03:04:05 UTC")
	b.press("Cancel event…")
	b.confirmWithReason("the cart was paid", "Delete event")
	b.sees("This event is not scheduled")
	b.open("/scheduled/" + scheduled[1].Row.ID + "?outbox=billing")
	b.press("Send now…")
	b.confirm("Send now")
	b.sees("This event is not scheduled")

	b.open("/flows/" + flagged + "?outbox=billing")
	b.press("Resolve…")
	b.confirmWithReason("checked the books", "Resolve flow")
	b.gone("Flagged:")
	flows.Mend()
	b.open("/flows/" + dead + "?outbox=billing")
	b.press("Retry")
	b.confirm("Retry")
	b.sees("stock.reserve was undone")
	b.open("/flows/" + waiting + "?outbox=billing")
	b.press("Undo flow…")
	b.confirmWithReason("the customer called", "Undo flow")
	flows.Await(waiting, "undone")

	b.open("/sagas/" + saga + "?outbox=billing")
	b.press("Retry undo")
	b.confirm("Retry undo")
	b.sees("Retrying the undo of place-order")
}

//go:build full

package consoletest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// twoOutboxes starts the outboxes shop and billing on one NATS. Tests open only the console of shop.
func twoOutboxes(t *testing.T) (shop, billing *server) {
	t.Helper()
	start := func(name string, env *meshtest.Env) *server {
		env.Relay(outbox.RelayConfig{})
		env.AwaitSource()
		return serve(t, env, func(c *admin.Config) { c.OutboxName = name })
	}
	shop = start("shop", meshtest.New(t))
	return shop, start("billing", meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.env.NC))
}

// openWithSwitch opens a page once its server lists both outboxes. A console reads that list only twice a minute.
func (b *tab) openWithSwitch(path string) {
	b.t.Helper()
	b.open(path)
	b.await("two running outboxes", func() bool {
		return eval[bool](b, `fetch('/api/v1/admin/outbox/outboxes').then((r) => r.json()).
			then((list) => list.items?.filter((o) => o.admin === 'running').length === 2)`)
	})
	b.open(path)
	b.run(chromedp.WaitVisible(chromedp.CSS(".switch select")))
}

func (b *tab) chooseOutbox(name string) {
	b.t.Helper()
	eval[bool](b, `(() => { const s = document.querySelector('.switch select'); s.value = %s
		return s.dispatchEvent(new Event('change', { bubbles: true })) })()`, name)
}

func (b *tab) awaitAddress(want string) {
	b.t.Helper()
	b.await("the address "+want, func() bool { return b.address() == want })
}

//test:slow
func TestConsoleOperatesAnotherOutbox(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	var mail mailServer
	shop.env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), mail.send))
	shop.env.Write(meshtest.Event("archive"))
	var id string
	for _, w := range billing.env.Write(receipt(1, 1), receipt(2, 1)) {
		id = w.Row.ID
	}
	billing.env.AwaitCount(outbox.StatusFailed, 2)

	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/events?consumer=mail")
	b.sees("No events match this filter")
	b.press("Search all outboxes")
	b.sees("O-70001")
	b.chooseOutbox("billing")
	b.awaitAddress("/events?consumer=mail&outbox=billing")
	b.sees("This list shows the outbox billing")
	b.sees("O-70002")

	b.open("/events/" + id)
	b.awaitAddress("/events/" + id + "?outbox=billing")
	b.sees("smtp: 451")
	b.open("/find?id=O-70002")
	b.awaitAddress("/events/" + id + "?outbox=billing")

	b.open("/?outbox=typo")
	b.sees("Go to the overview")
	b.open("/")
	b.sees("2 of 2 answered")
	b.press("Review and replay")
	b.press("Replay all…")
	b.sees("Counted in the outbox billing")
	shop.env.Write(receipt(3, 1))
	shop.env.AwaitCount(outbox.StatusFailed, 1)
	eval[chromedp.Void](b, `[...document.querySelectorAll('label')].find((l) => l.textContent.startsWith('In all outboxes')).click()`)
	b.sees("Counted in all outboxes")
	mail.back.Store(true)
	b.confirm("Replay 3")
	b.sees("Replayed 2 events")
	shop.env.AwaitCount(outbox.StatusDispatched, 1)
	billing.env.AwaitCount(outbox.StatusDispatched, 2)
}

func TestReplayOfAnotherOutboxsGroupLeavesOtherEventsAlone(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	var mail mailServer
	shop.env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), mail.send))
	shop.env.Write(receipt(3, 1))
	billing.env.Write(receipt(1, 1), receipt(2, 1))
	shop.env.AwaitCount(outbox.StatusFailed, 1)
	billing.env.AwaitCount(outbox.StatusFailed, 2)

	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/failures")
	b.await("both groups", func() bool { return eval[bool](b, `document.querySelectorAll('a.group').length === 2`) })
	eval[chromedp.Void](b, `document.querySelector('a.group[href*="subscription=mail"]').click()`)
	b.sees("These events belong to the outbox billing")
	b.press("Replay all…")
	mail.back.Store(true)
	b.confirm("Replay 2")
	billing.env.AwaitCount(outbox.StatusDispatched, 2)
	if n := shop.env.Count(outbox.StatusFailed); n != 1 {
		t.Errorf("shop has %d failed events, want 1", n)
	}
}

func TestPartialAnswersNameTheMissingOutbox(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	shop.env.Write(receipt(1, 1))
	id := billing.env.Write(receipt(1, 1))[0].Row.ID
	b := newTab(t, shop.base, phone)
	b.openWithSwitch("/find?id=O-70001")
	b.sees("2 records")

	billing.stop()
	for _, path := range []string{"/find?id=O-70001", "/", "/doctor", "/events?outbox=*"} {
		b.open(path)
		b.sees("Incomplete: billing did not answer")
	}
	b.open("/events/" + id)
	b.sees("billing did not answer")
	b.open("/events?outbox=billing")
	b.sees("Go to the overview")
}

// A slow machine only spreads the requests further.
func TestConsoleRefreshesOnceASecond(t *testing.T) {
	t.Parallel()
	shop, _ := twoOutboxes(t)
	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/")
	var starts []float64 // of repeated requests, in milliseconds
	b.await("five refreshes", func() bool {
		starts = eval[[]float64](b, `performance.getEntriesByType('resource').
			filter((r, i, all) => all.findIndex((first) => first.name === r.name) < i).map((r) => r.startTime)`)
		return len(starts) >= 5
	})
	slices.Sort(starts)
	for i := range starts[2:] {
		if starts[i+2]-starts[i] < 1000 {
			t.Fatalf("refreshes began at %.0f ms, want no three within a second", starts)
		}
	}
}

func TestGroupOfAnotherOutboxOpensThere(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	refuse := func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateID == "O-70001" {
			return mesh.Permanent(errors.New("ledger: customer is unknown"))
		}
		return mesh.Permanent(errors.New("ledger: down"))
	}
	shop.env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), refuse))
	billing.env.Write(receipt(1, mesh.NoRetries), receipt(2, mesh.NoRetries), receipt(3, mesh.NoRetries))
	billing.env.AwaitCount(outbox.StatusFailed, 3)

	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/failures?errorText=ledger")
	b.await("both groups", func() bool { return eval[bool](b, `document.querySelectorAll('a.group').length === 2`) })
	b.press("Events")
	b.gone("2 groups")
	// The click comes as soon as the group is drawn, before the page has opened the first group by itself.
	eval[chromedp.Void](b, `new MutationObserver((_, observer) => {
		const group = [...document.querySelectorAll('a.group')].find((a) => a.innerText.includes('customer'))
		if (group) { observer.disconnect(); group.click() }
	}).observe(document.body, { childList: true, subtree: true }); history.pushState(null, '', '/failures?errorText=ledger'); void dispatchEvent(new PopStateEvent('popstate'))`)
	b.sees("1 event failing since")
	b.press("Open in billing")
	b.gone("These events belong to")
	b.sees("O-70001")
	b.sees("1 event failing since")
	if !strings.Contains(b.address(), "errorText=ledger") {
		t.Errorf("the address is %s, want the filter in it", b.address())
	}
}

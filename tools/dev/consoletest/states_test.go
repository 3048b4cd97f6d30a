//go:build full

package consoletest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func succeed(context.Context, mesh.Delivery[[]byte]) error { return nil }

// startService runs subscriptions under a service's name, and waits until they exist.
func startService(t *testing.T, env *meshtest.Env, name string, subs ...mesh.Subscription) (m *mesh.Mesh, stop func()) {
	t.Helper()
	env.Mesh.Service = name
	m, stop = env.Handle(subs...)
	env.Mesh.Service = ""
	if err := engine.Of(m).WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	return m, stop
}

func writeTo(env *meshtest.Env, consumer, aggregate string, n int) (first string) {
	events := make([]mesh.Event, n)
	for i := range events {
		events[i] = mesh.Event{Consumer: consumer, Type: consumer + ".requested", AggregateType: "order", AggregateID: aggregate, Payload: []byte(`{}`)}
	}
	return env.Write(events...)[0].Row.ID
}

func publishOrder(t *testing.T, env *meshtest.Env, tenant string) {
	t.Helper()
	e := orderPlaced.New("O-9", placed{})
	e.Headers = map[string]string{"tenant": tenant}
	if err := outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(t.Context(), tx, e)
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

func loyalty() mesh.Subscription {
	return mesh.Handle(orderPlaced.Subscriber("loyalty", mesh.FromOldest), func(context.Context, mesh.Delivery[placed]) error { return nil })
}

// everyState has events in all states. The service billing is stopped. In the service shop, prices is paused, and a
// handler of pdf hangs.
type everyState struct {
	*server
	process, hanging, paused string
}

func newEveryState(t *testing.T) everyState {
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	_, stop := startService(t, env, "billing", loyalty(), mesh.Handle(mesh.RawRoute("invoices", mesh.AnyType), succeed))
	stop()
	pdf := mesh.Handle(mesh.RawRoute("pdf", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { <-t.Context().Done(); return nil })
	pdf.Concurrency = 1
	pdf.Timeout = time.Hour
	mail := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		switch d.AggregateID {
		case "busy":
			return mesh.RetryAfter(time.Hour, errors.New("the mailbox is busy"))
		case "bad", "bad-2", "bad-3":
			return mesh.Permanent(errors.New("no such mailbox"))
		}
		return nil
	})
	m, _ := startService(t, env, "shop", meshtest.Unordered(pdf), mail, meshtest.Unordered(mesh.Handle(mesh.RawRoute("prices", mesh.AnyType), succeed)))
	if _, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "prices", time.Now().Add(time.Hour), ""); err != nil {
		t.Fatal(err)
	}
	s := everyState{server: serve(t, env), process: m.Instance(), hanging: writeTo(env, "pdf", "O-1", 3), paused: writeTo(env, "prices", "O-2", 5)}
	writeTo(env, "invoices", "O-3", 4)
	publishOrder(t, env, "acme")
	writeTo(env, "mail", "busy", 2)
	writeTo(env, "mail", "good", 6)
	bad := writeTo(env, "mail", "bad", 1)
	writeTo(env, "mail", "bad-2", 1)
	writeTo(env, "mail", "bad-3", 1)
	later := receipt(1, 0)
	later.NotBefore = time.Now().Add(time.Hour)
	env.Write(later)
	env.AwaitCount(outbox.StatusFailed, 4)
	s.skip(t, bad)
	return s
}

// countLinks selects the links that say a number and lead to a list of events. It leaves out the problem of a stall,
// which appears only if the test lasts a minute.
const countLinks = `[...document.querySelectorAll('main :is(.tabs a, a[href*="state="])')]
	.filter((a) => /\d/.test(a.innerText) && !a.closest('.need')?.innerText.includes('is stalled'))`

// clickCounts clicks each count of a page, and compares it with the list that opens.
func (b *tab) clickCounts(path string, want int) {
	b.t.Helper()
	for i := range want {
		b.follow(path)
		var n int
		b.await(fmt.Sprintf("%d counts with lists at %s", want, path), func() bool {
			n = eval[int](b, `((all, want, i) => all.length !== want ? -1 : (all[i].click(), Number(/\d+/.exec(all[i].textContent))))(`+countLinks+`, %s, %s)`, want, i)
			return n >= 0
		})
		b.rowsAre(n)
		b.shows(".tabs [aria-current]", fmt.Sprint(n))
	}
}

func TestCountsLeadToTheirLists(t *testing.T) {
	t.Parallel()
	b := newTab(t, newEveryState(t).base, desk)
	b.open("/events")
	b.shows(".tabs", "All 24 Scheduled 1 Waiting 13 Running 1 Retrying 1 Exhausted 2 Skipped 1 Handled 6")
	b.clickCounts("/events", 10)
	b.open("/")
	b.shows(".flow", "Waiting 13", "Running 1")
	b.shows(".flow tr", "pdf", "2 1 0")
	b.clickCounts("/", 12)
	b.clickCounts("/subscriptions", 13)
	b.clickCounts("/subscriptions/mail?q=nothing", 5)
	b.clickCounts("/topics/order.placed", 2)

	for address, n := range map[string]int{"status=dispatched": 6, "status=failed": 3, "exhausted=true": 2, "exhausted=false": 1} {
		b.open("/events?" + address)
		b.rowsAre(n)
	}
	b.press("Waiting")
	b.rowsAre(13)
}

//test:slow
func TestEventsSayWhyTheyWaitAndWhereTheyRun(t *testing.T) {
	t.Parallel()
	s := newEveryState(t)
	b := newTab(t, s.base, desk)
	b.open("/events?state=waiting")
	b.shows("tr", "waiting", "O-1", "queued behind about 1 event")
	b.shows("tr", "waiting", "busy", "behind an earlier event")
	b.shows("tr", "waiting", "O-3", "no process is running invoices")
	b.press("prices is paused")
	b.awaitAddress("/subscriptions/prices")
	b.open("/events/" + s.paused)
	b.sees("The subscriber prices is paused until")
	b.press("View prices")
	b.sees("5 events are waiting.")
	b.open("/find?id=O-2")
	b.shows(".tree tr", "handler prices prices is paused waiting")
	b.open("/published")
	b.press("order.placed")
	b.shows("tr", "loyalty waiting no process is running loyalty")

	b.open("/events?state=running")
	b.shows("tr", "running pdf.requested", "on "+s.process)
	b.open("/find?id=O-1")
	b.sees("O-1 is running at pdf")
	b.sees("3 records:")
	b.sees("1 running")
	b.open("/subscriptions")
	b.shows(".service", "Service shop", "1 process,", "pdf: pdf.requested for order O-1 has been running")
	b.press("pdf.requested")
	b.awaitAddress("/events/" + s.hanging)
	b.sees("The handler of pdf has been running for")
	b.sees("on " + s.process)
}

func TestStoppedServiceIsOneProblem(t *testing.T) {
	t.Parallel()
	script := readAxe(t)
	s := newEveryState(t)
	b := newTab(t, s.base, desk)
	call(b, page.SetBypassCSP, page.SetBypassCSPParams{Enabled: true}) // for axe
	saysOnce := func(text string) {
		t.Helper()
		b.sees(text)
		if n := strings.Count(b.text(), text); n != 1 {
			t.Errorf("%s says %q %d times, want once", b.address(), text, n)
		}
	}
	b.open("/")
	b.shows(".need", "Service billing is not running", "5 events waiting")
	saysOnce("subs rm")
	b.shows(".nav a", "Subscribers 2") // billing, and mail
	b.press("Service billing is not running")
	b.rowsAre(2)
	saysOnce("Start the service billing")

	b.press("Remove Service filter")
	b.press("Service shop")
	b.rowsAre(3)
	b.shows(".processes li", s.process, "jetmesh")
	b.sees("has been running")
	b.run(chromedp.Evaluate[chromedp.Void](string(script)))
	if found := eval[[]string](b, axe); len(found) > 0 {
		t.Error(strings.Join(found, "\n"))
	}
	b.keys("jj\r")
	b.awaitAddress("/subscriptions/prices?service=shop")
}

func TestWaitingEventsOfATenantAreSkipped(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	_, stop := startService(t, env, "billing", loyalty())
	stop()
	for _, tenant := range []string{"acme", "acme", "globex"} {
		now := meshtest.Event("loyalty")
		now.Headers = map[string]string{"tenant": tenant}
		later := now
		later.NotBefore = time.Now().Add(time.Hour)
		env.Write(now, later)
		publishOrder(t, env, tenant)
	}
	b := newTab(t, serve(t, env).base, desk)
	for _, path := range []string{"/published", "/scheduled", "/events?state=waiting"} {
		b.open(path)
		b.rowsAre(3)
		b.press("Tenant")
		b.run(chromedp.WaitVisible(chromedp.CSS("#filter-value:focus")))
		b.keys("acme\r")
		b.rowsAre(2)
	}
	b.sees("no relay is active")
	b.sees("2 more are waiting, but not listed.")
	if got := b.copied("Copy as command"); !strings.HasPrefix(got, "jetmesh events ls --tenant acme --status waiting ") {
		t.Errorf("copied %s", got)
	}
	b.press("Skip all…")
	b.sees("This leaves out 2 published events")
	b.giveReason("a bad import" + kb.Tab + "skip 2")
	b.confirm("Skip 2")
	b.shows(".tabs", "Scheduled 2 Waiting 0", "Skipped 2")
	if n := env.Count(outbox.StatusPending); n != 1 {
		t.Errorf("%d events still wait, want that of globex", n)
	}
}

func TestCountsAndListsCoverTheSameOutboxes(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	_, stop := startService(t, shop.env, "mailer", mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), succeed))
	stop()
	writeTo(shop.env, "mail", "O-1", 1)
	writeTo(billing.env, "mail", "O-2", 2)
	b := newTab(t, shop.base, desk)
	for _, c := range []struct {
		query string
		n     int
	}{{"?outbox=billing", 2}, {"", 3}} {
		b.openWithSwitch("/subscriptions" + c.query)
		b.press(fmt.Sprint(c.n, " waiting"))
		b.rowsAre(c.n)
	}
	b.press("Skip all…")
	b.giveReason("a bad import" + kb.Tab + "skip 3")
	b.confirm("Skip 3")
	shop.env.AwaitCount(outbox.StatusSkipped, 1)
	billing.env.AwaitCount(outbox.StatusSkipped, 2)
}

//go:build full

package consoletest

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSkipAllDropsAnImportBehindABacklog(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Tuning.CopyBatch, env.Tuning.MaxUnsettled = 2, 2
	_, stop := startService(t, env, "billing", loyalty(), mesh.Tap("stats", mesh.Handle(mesh.RawRoute("loyalty", mesh.AnyType), succeed)))
	stop()
	for range 5 {
		publishOrder(t, env, "good")
	}
	since := time.Now().UTC().Format(time.RFC3339Nano)
	for range 7 {
		publishOrder(t, env, "bad")
	}
	env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatching, 2+2) // with the tap's copies
	b := newTab(t, serve(t, env).base, desk)
	b.open("/events?state=waiting&consumer=loyalty&writtenFrom=" + url.QueryEscape(since))
	b.sees("7 more are waiting, but not listed.")
	b.press("Skip all…")
	b.sees("may still reach the tap stats")
	b.sees("A skip does not withdraw published events.")
	b.giveReason("a bad import" + kb.Tab + "skip 7")
	b.confirm("Skip 7")
	env.AwaitCount(outbox.StatusSkipped, 7)
	b.open("/events?state=waiting&consumer=loyalty&tenant=good")
	b.rowsAre(5)
	b.open("/events?state=waiting&consumer=stats")
	b.sees("The events of stats are addressed to stats-on-loyalty.")
}

func TestSkipOfOnePublishedEventWarnsThatARebuildRunsIt(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	_, stop := startService(t, env, "billing", loyalty())
	stop()
	publishOrder(t, env, "bad")
	env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatching, 1)
	var id string
	if err := env.Pool.QueryRow(t.Context(), `select id::text from mesh.outbox`).Scan(&id); err != nil {
		t.Fatal(err)
	}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/events/" + id)
	b.press("Skip…")
	b.sees("A skip does not withdraw published events.")
}

func TestSearchFindsACustomerByMailAddress(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	e := mesh.Event{Consumer: "mail", Type: "welcome.requested", AggregateType: "member", AggregateID: "M-7", Payload: []byte(`{"to":"Ann@example.com"}`)}
	id := env.Write(e)[0].Row.ID
	e.AggregateID = "M-8"
	e.Payload = []byte(`"` + strings.Repeat("x", 900<<10) + `"`)
	for range 20 { // more than one page may read
		env.Write(e)
	}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/find?id=nobody")
	b.sees("Search again")
	b.tabTo("Search again") // the focus returns here, where Enter must not act a second time
	b.keys(kb.Enter)
	b.run(chromedp.WaitVisible(chromedp.CSS("dialog.palette[open] input:focus")))
	b.keys("@example.com")
	b.sees("nothing has this id: search payloads")
	b.keys(kb.Enter)
	b.sees("Search for ")
	b.await("the palette to stay closed", func() bool {
		return strings.Contains(b.address(), "example.com") && eval[bool](b, `!document.querySelector('dialog[open]')`)
	})

	b.open("/find?id=ann@example.com")
	b.sees("No match. Searched back to")
	b.await("the member", func() bool {
		return eval[bool](b, `!!document.querySelector('.found') || (document.querySelector('.pager button')?.click(), false)`)
	})
	b.sees("All payloads were searched.")
	b.press("member/M-7")
	b.awaitAddress("/events/" + id)
}

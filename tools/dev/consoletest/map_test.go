//go:build full

package consoletest

import (
	"strings"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

//test:slow
func TestMapLeadsFromServiceToTypeToFailures(t *testing.T) {
	t.Parallel()
	script := readAxe(t)
	b := newTab(t, serveTopics(t).base, desk)
	call(b, page.SetBypassCSP, page.SetBypassCSPParams{Enabled: true}) // for axe
	accessible := func() {
		t.Helper()
		b.run(chromedp.Evaluate[chromedp.Void](string(script)))
		if found := eval[[]string](b, axe); len(found) > 0 {
			t.Errorf("%s:\n%s", b.address(), strings.Join(found, "\n"))
		}
	}
	b.open("/map")
	b.sees("2 services and 2 types. Nobody handles 1 type.")
	b.sees("1 exhausted")
	accessible()
	b.press("Unhandled 1")
	b.sees("no subscriber order.viewed")
	b.open("/map?q=MAIL")
	b.sees("Services 1 Types 1")
	b.press("storefront")
	b.sees("Gets events from")
	b.open("/map?service=storefront")
	b.shows("h1", "storefront")
	b.press("order.placed")
	b.sees("Published by")
	accessible()
	b.press("1 exhausted")
	b.sees("no such mailbox")
}

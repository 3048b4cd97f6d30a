//go:build full

package consoletest

import (
	"strings"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestLoginLeadsBackToTheAddress(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t), func(c *admin.Config) { c.Anonymous = false })
	b := newTab(t, s.base, desk)
	b.open("/sagas?outcome=dead")
	b.sees("No token?")
	b.keys("jm_wrong\r")
	b.sees("token")
	eval[chromedp.Void](b, `document.getElementById('token').select()`)
	b.keys(s.token(t, "outbox:saga:view") + "\r")
	b.sees("No matching sagas")
	if got := b.address(); got != "/sagas?outcome=dead" {
		t.Errorf("the address is %s", got)
	}
	if cookies := eval[string](b, `document.cookie`); cookies != "" {
		t.Errorf("scripts see the cookie %s", cookies)
	}
	b.open("/events") // which this token must not see, so the menu leaves it out
	b.sees("You do not have permission to view")
	b.press("Log out")
	b.sees("No token?")
}

// axe is what tells whether people with other eyes, ears and hands can use a page.
const axe = `axe.run().then((r) => r.violations.map((v) => v.id + ': ' + v.help + ': ' + v.nodes.map((n) => n.html).slice(0, 3).join(' ')))`

func TestEverybodyCanUseEachPage(t *testing.T) {
	t.Parallel()
	script := readAxe(t)
	s := serve(t, meshtest.New(t))
	for name, screen := range map[string]screen{"light": desk, "dark": {width: 1440, height: 1000, dark: true}, "phone": phone} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newTab(t, s.base, screen)
			call(b, page.SetBypassCSP, page.SetBypassCSPParams{Enabled: true}) // for axe, which is no part of the page
			for _, path := range []string{"/", "/failures", "/events", "/map", "/topics", "/published", "/scheduled", "/dead-letters", "/commands", "/sagas", "/subscriptions", "/webhooks", "/jobs", "/audit", "/notifications"} {
				b.open(path)
				b.sees("Overview")
				b.run(chromedp.WaitVisible(chromedp.CSS("h1")), chromedp.Evaluate[chromedp.Void](string(script)))
				if found := eval[[]string](b, axe); len(found) > 0 {
					t.Errorf("%s:\n%s", path, strings.Join(found, "\n"))
				}
			}
		})
	}
}

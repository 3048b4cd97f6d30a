//go:build full

package consoletest

import (
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

func TestNamesStayWholeBesideAPane(t *testing.T) {
	t.Parallel()
	b := newTab(t, serveTopics(t).base, screen{width: 1280, height: 800})
	for path, name := range map[string]string{"/subscriptions/mail": "loyalty", "/topics/order.placed": "order.viewed"} {
		b.open(path)
		b.shows(".main-cell", name)
		b.shows(".pane", "mail")
		const cramped = `[...document.querySelectorAll('.main-cell')].filter((e) => e.clientWidth < 160 || e.scrollWidth > e.clientWidth).map((e) => e.innerText + ' in ' + e.clientWidth + ' px')`
		if names := eval[[]string](b, cramped); len(names) > 0 {
			t.Errorf("%s has no room for %q", path, names)
		}
	}
}

func TestPaneKeepsItsSagaWhileNewerOnesArrive(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	shop := env.Shop()
	shop.Sell(t.Context(), "first-order")
	b := newTab(t, serve(t, env).base, desk)
	b.open("/sagas")
	b.shows(".pane", "first-order")
	shop.Sell(t.Context(), "second-order")
	b.sees("second-order")
	if got := eval[string](b, `document.querySelector('.group[aria-current] b').innerText`); got != "first-order" {
		t.Errorf("the pane has moved to %s", got)
	}
}

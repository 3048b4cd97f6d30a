//go:build full

package consoletest

import (
	"testing"

	"github.com/chromedp/chromedp/kb"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Each dialog is opened, walked through and left by the keyboard alone; the focus returns to what opened it.
//
//test:slow
func TestDialogsByKeyboard(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), (&mailServer{}).send))
	id := env.Write(receipt(1, mesh.NoRetries), receipt(2, mesh.NoRetries))[0].Row.ID
	env.AwaitCount("failed", 2)
	b := newTab(t, serve(t, env).base, desk)
	const inside = `(document.querySelector('dialog[open]')?.contains(document.activeElement) ?? false)`
	for _, c := range []struct{ path, opener string }{
		{"/", "Search /"}, {"/", "Keyboard shortcuts"},
		{"/failures", "Try one"}, {"/failures", "Replay all…"}, {"/failures", "Skip all…"},
		{"/events", "Write an event"}, {"/events", "Subscriber"},
		{"/events/" + id, "Replay"}, {"/events/" + id, "Skip…"}, {"/events/" + id, "Mark as handled…"},
		{"/subscriptions/mail", "Pause…"},
		{"/webhooks", "New endpoint"}, {"/notifications", "Create a rule"},
	} {
		b.open(c.path)
		b.await(c.opener, func() bool { return eval[[]float64](b, where, c.opener) != nil })
		b.tabTo(c.opener)
		b.await(c.opener+" to be enabled", func() bool {
			eval[bool](b, listen, false, c.opener)
			b.keys(kb.Enter)
			return eval[bool](b, `window.met || `+inside)
		})
		b.await(c.opener+" to open a dialog", func() bool { return eval[bool](b, inside) })
		for range 12 {
			b.keys(kb.Tab)
			if !eval[bool](b, inside+` || document.activeElement === document.body`) { // the browser's own controls come between
				t.Errorf("%s: %s: the focus leaves the dialog", c.path, c.opener)
			}
		}
		b.keys(kb.Escape)
		b.await("the focus to return to "+c.opener, func() bool {
			return eval[bool](b, `!document.querySelector('dialog[open]') && document.activeElement !== document.body && document.activeElement.id !== 'main'`)
		})
	}

	b.open("/events/" + id)
	b.sees("Skip…")
	b.keys("s")
	b.await("the key s to open a dialog", func() bool { return eval[bool](b, inside) })
	b.keys("the customer has left" + kb.Enter)
	env.AwaitStatus(id, "skipped")
}

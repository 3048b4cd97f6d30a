//go:build full

package consoletest

import (
	"slices"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

//test:slow
func TestBackClosesDialogsAndRestoresScrolling(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	events := make([]mesh.Event, 50)
	for i := range events {
		events[i] = receipt(i, 0)
	}
	events[0].Type = "oldest"
	env.Write(events...)
	b := newTab(t, serve(t, env).base, screen{width: 1440, height: 600})
	back := func() { eval[bool](b, `(history.back(), true)`) }
	dialog := func(open bool) {
		t.Helper()
		b.await("the dialog to open or close", func() bool { return eval[bool](b, `!!document.querySelector('dialog[open]')`) == open })
	}

	b.open("/events")
	b.sees("oldest")
	eval[bool](b, `(addEventListener('click', () => { window.leftAt ??= scrollY }, true), true)`)
	b.press("oldest")
	b.press("Skip…")
	dialog(true)
	page := b.address()
	back()
	dialog(false)
	if b.address() != page {
		t.Fatalf("Back left the page for %s", b.address())
	}

	// A dialog that was closed otherwise costs no step.
	b.press("Skip…")
	dialog(true)
	b.keys(kb.Escape)
	dialog(false)
	back()
	b.await("the list, where it was left", func() bool {
		return b.address() == "/events" && eval[bool](b, `window.leftAt > 0 && Math.abs(scrollY - window.leftAt) < 2`)
	})
}

func TestMenuHasOnlyPagesThatTheTokenMaySee(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t), func(c *admin.Config) { c.Anonymous = false })
	token := s.token(t, "outbox:saga:view", "outbox:audit:view")
	b := newTab(t, s.base, desk)
	b.open("/")
	b.await("the login", func() bool {
		return eval[bool](b, `fetch('/api/v1/admin/outbox/session', { method: 'POST', headers: { Authorization: %s } }).then((r) => r.ok)`, "Bearer "+token)
	})
	b.open("/jobs")
	b.await("the audit log in place of the jobs", func() bool { return b.address() == "/audit" })
	menu := eval[[]string](b, `[...document.querySelectorAll('.nav a')].map((a) => a.pathname)`)
	b.openPalette()
	for _, paths := range [][]string{menu, eval[[]string](b, `[...document.querySelectorAll('#hits a')].map((a) => a.pathname)`)} {
		for path, want := range map[string]bool{"/": true, "/sagas": true, "/jobs": true, "/events": false, "/failures": false, "/webhooks": false, "/commands": false} {
			if slices.Contains(paths, path) != want {
				t.Errorf("%s is wrong in %q", path, paths)
			}
		}
	}
}

//go:build full

package consoletest

import (
	"strings"
	"testing"

	"github.com/chromedp/cdproto/network"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func (b *tab) logIn(token string) {
	b.t.Helper()
	b.sees("No token?")
	b.keys(token + "\r")
	b.sees("Overview")
}

func (b *tab) dialogIsOpen() bool { return eval[bool](b, `!!document.querySelector('dialog[open]')`) }

//test:slow
func TestNothingOfASessionOutlivesIt(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	rejecting(env)
	id := env.AwaitStatus(env.Write(withPayload("", `{"iban":"their secret"}`))[0].Row.ID, outbox.StatusFailed).ID
	s := serve(t, env, func(c *admin.Config) { c.Anonymous = false })
	token, text, err := s.admin.Service.Tokens.Create(t.Context(), "ann", []string{"*"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	b := newTab(t, s.base, desk)
	b.open("/")
	b.logIn(text)
	b.openPalette()
	b.keys(id)
	b.sees("Everything related to")
	b.keys("\r")
	b.press("Edit and replay…")
	b.overtype("their", "our")
	const stored = `JSON.stringify(localStorage)`
	if !strings.Contains(eval[string](b, stored), id) {
		t.Fatal("the search was not remembered")
	}

	if _, err := s.admin.Service.Tokens.Revoke(t.Context(), token.ID); err != nil {
		t.Fatal(err)
	}
	b.logIn(s.token(t, "operator@billing"))
	if b.dialogIsOpen() || strings.Contains(eval[string](b, stored), id) {
		t.Fatalf("the next user has a dialog (%t), or the searches in %s", b.dialogIsOpen(), eval[string](b, stored))
	}
	b.sees("outbox:event:view@mail")
}

func TestLogoutSaysThatItFailedAndReachesOtherTabs(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t), func(c *admin.Config) { c.Anonymous = false })
	b := newTab(t, s.base, desk)
	b.open("/sagas")
	b.logIn(s.token(t, "viewer"))
	block := func(patterns ...*network.BlockPattern) {
		call(b, network.SetBlockedURLs, network.SetBlockedURLsParams{URLPatterns: patterns})
	}
	block(&network.BlockPattern{URLPattern: s.base + "/api/v1/admin/outbox/session", Block: true})
	b.press("Log out")
	b.sees("You are still logged in. The admin server is not responding.")
	block()

	// The other tab stands still, as a hidden one does, so no request tells it of the logout.
	eval[bool](b, `(window.other = open(location.href), true)`)
	inOther := func(text string) {
		t.Helper()
		b.await(text+" in the other tab", func() bool { return eval[bool](b, `!!other.document.body?.textContent.includes(%s)`, text) })
	}
	inOther("No matching sagas")
	eval[bool](b, `(Object.defineProperty(other.document, 'hidden', { value: true }), other.fetch = () => new Promise(() => {}), true)`)
	eval[bool](b, `(document.querySelector('.toast button').click(), true)`)
	inOther("No token?")
	b.sees("No token?")
}

//go:build full

package consoletest

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// blockedReceipts serves an ordered subscriber whose page has buttons for two retrying events. A replay succeeds.
func blockedReceipts(t *testing.T) (*server, []outbox.Written) {
	t.Helper()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	mail := new(mailServer)
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), mail.send)
	sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	env.Handle(sub)
	written := env.Write(receipt(1, 5), receipt(2, 5))
	env.AwaitCount(outbox.StatusFailed, 2)
	mail.back.Store(true)
	return serve(t, env), written
}

// awaitButtonsOfBoth waits until both events have their buttons, because the page stands still behind a dialog.
func (b *tab) awaitButtonsOfBoth() {
	b.t.Helper()
	b.await("the buttons of both events", func() bool { return strings.Count(b.text(), "Retry now…") == 2 })
}

func (b *tab) wantEmptyReason() {
	b.t.Helper()
	if got := eval[string](b, `document.getElementById('act-why')?.value ?? 'no dialog'`); got != "" {
		b.t.Fatalf("the new dialog has the reason %q", got)
	}
}

func TestDialogInheritsNothingFromOneThatAwaitsItsAnswer(t *testing.T) {
	t.Parallel()
	s, written := blockedReceipts(t)
	target, err := url.Parse(s.base)
	if err != nil {
		t.Fatal(err)
	}
	answer := make(chan struct{})
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(res *http.Response) error {
		if strings.HasSuffix(res.Request.URL.Path, "/replay") {
			select {
			case <-answer:
			case <-t.Context().Done():
			}
		}
		return nil
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)

	b := newTab(t, front.URL, desk)
	b.open("/subscriptions/mail")
	b.awaitButtonsOfBoth()
	b.pressIn("order/O-70001", "Retry now…")
	b.confirmWithReason("the server is back", "Replay")
	s.env.AwaitStatus(written[0].Row.ID, outbox.StatusDispatched)
	b.pressIn("order/O-70002", "Skip…")
	b.wantEmptyReason()

	close(answer)
	b.sees("Replayed")
	b.confirmWithReason("a mistake", "Skip")
	s.env.AwaitStatus(written[1].Row.ID, outbox.StatusSkipped)
}

func TestDialogOpensRightAfterEscape(t *testing.T) {
	t.Parallel()
	s, written := blockedReceipts(t)
	b := newTab(t, s.base, desk)
	b.open("/subscriptions/mail")
	b.awaitButtonsOfBoth()
	b.pressIn("order/O-70001", "Skip…")
	b.keys("the wrong order")
	// Escape closes a dialog at once, but the browser reports that later. On a busy machine, a click comes in between.
	eval[bool](b, `(() => {
		document.querySelector('dialog[open]').close()
		const item = [...document.querySelectorAll('li')].find((li) => li.innerText.includes('order/O-70002'))
		;[...item.querySelectorAll('button')].find((e) => e.innerText.trim() === 'Skip…').click()
		return true
	})()`)
	b.wantEmptyReason()
	b.confirmWithReason("a mistake", "Skip")
	s.env.AwaitStatus(written[1].Row.ID, outbox.StatusSkipped)
}

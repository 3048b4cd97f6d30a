//go:build full

package notify_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
)

// panicsOnce panics at the first request to the path /panic.
type panicsOnce struct {
	notify.HTTPClient
	done atomic.Bool
}

func (c *panicsOnce) Do(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/panic") && !c.done.Swap(true) {
		panic("broken client")
	}
	return c.HTTPClient.Do(r)
}

func TestDelivery(t *testing.T) {
	t.Parallel()
	m, _ := newMesh(t)
	c := new(clock)
	n, _ := start(t, notify.Config{Mesh: m, HTTP: &panicsOnce{HTTPClient: httpClient(t)}, Logger: meshtest.Logger(t)}, c.drive)
	tell := func(t *testing.T, consumer, id string) {
		again(t, func(ctx context.Context) error {
			return n.Notify(ctx, notify.Notification{Source: notify.SourceCommandFailed, Consumer: consumer, BusinessID: id})
		})
	}
	rule := func(t *testing.T, consumer string, to notify.Receiver) notify.Rule {
		return create(t, n, notify.Rule{Source: notify.SourceAll, Consumer: consumer, Receivers: []notify.Receiver{to}})
	}
	age := func(t *testing.T, by time.Duration) (held time.Duration) {
		meshtest.Await(t, "a notice that waits", func() bool {
			var changed int
			changed, held = n.Age(t.Context(), by)
			return changed > 0
		})
		return held
	}

	t.Run("tried for a day, as Retry-After says", func(t *testing.T) {
		var requests atomic.Int32
		busy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) == 1 {
				w.Header().Set("Retry-After", "1800")
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}))
		defer busy.Close()
		rule(t, "busy", notify.Receiver{Kind: notify.KindWebhook, Target: busy.URL})
		tell(t, "busy", "c1")
		meshtest.Await(t, "the first attempt", func() bool { return requests.Load() == 1 })
		if held := age(t, 23*time.Hour); held < 29*time.Minute {
			t.Errorf("held for %s, want at least 29m", held)
		}
		calm(t, m, n)
		if requests.Load() != 2 {
			t.Errorf("got %d requests, want 2", requests.Load())
		}
	})

	t.Run("a panic is a failed attempt", func(t *testing.T) {
		hook := newReceiver(t, func(int) int { return 200 })
		to, before := webhook(hook), counted(t, n, notify.KindWebhook, "retried")
		to.Target += "/panic"
		rule(t, "panicked", to)
		tell(t, "panicked", "c6")
		calm(t, m, n)
		if got, retried := len(hook.of("c6")), counted(t, n, notify.KindWebhook, "retried")-before; got != 1 || retried != 1 {
			t.Errorf("%d requests after %v retries, want one of each", got, retried)
		}
	})

	t.Run("a refused notification does not suppress the next", func(t *testing.T) {
		hook := newReceiver(t, func(n int) int { return map[bool]int{true: 404, false: 200}[n == 1] })
		rule(t, "refused", webhook(hook))
		for range 3 {
			tell(t, "refused", "c2")
			calm(t, m, n)
		}
		if got := len(hook.of("c2")); got != 2 {
			t.Errorf("%d requests, want a refused and an accepted one", got)
		}
	})

	t.Run("an alert that was given up comes again while its incident is open", func(t *testing.T) {
		var status atomic.Int32
		status.Store(403)
		hook := newReceiver(t, func(int) int { return int(status.Load()) })
		rule(t, "billing", formatted(hook, notify.FormatAlert))
		record(t, m, exhausted("e1"))
		awaitAlert(t, n, c, hook, "exhausted in billing")
		age(t, 25*time.Hour)
		calm(t, m, n)
		refused := len(hook.alerts())
		status.Store(200)
		for range 3 {
			again(t, n.Survey)
			calm(t, m, n)
		}
		if got := hook.alerts(); len(got) != refused+1 || got[refused].ID != got[0].ID {
			t.Errorf("after %d refusals: got %+v, want one more attempt with the same id", refused, got)
		}
	})

	t.Run("mail waits for the server that can send it", func(t *testing.T) {
		box := newMailbox(t)
		r := rule(t, "mailed", mail("ops@example.com"))
		err := n.Test(t.Context(), r)[0].Err
		calm(t, m, n)
		if err == nil || counted(t, n, notify.KindEmail, "failed") != 0 {
			t.Errorf("a test that nobody can send must fail without raising the alarm metric: %v", err)
		}
		for _, id := range []string{"c3", "c4", "c5"} {
			tell(t, "mailed", id)
		}
		age(t, time.Hour)
		meshtest.Await(t, "the mail to count as overdue", func() bool { return counted(t, n, notify.KindEmail, "overdue") > 0 })
		other, _ := start(t, notify.Config{Mesh: m, SMTP: notify.SMTP{Address: box.address, TLS: notify.TLSNone, From: "mesh@example.com"}, Logger: meshtest.Logger(t)}, c.drive)
		calm(t, m, n, other)
		if len(box.about("")) != 3 {
			t.Errorf("%d mails, want 3", len(box.about("")))
		}
		again(t, func(ctx context.Context) error { return n.Test(ctx, r)[0].Err })
		if len(box.about("Test of the rule")) == 0 {
			t.Error("the test mail did not arrive")
		}
	})
}

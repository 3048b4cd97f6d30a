//go:build full

package consoletest

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// deadEnds lists the page's refused requests, and the buttons and links that lead to what a team may not use.
const deadEnds = `[
  ...performance.getEntriesByType('resource').filter((r) => r.responseStatus === 403).map((r) => r.name),
  ...[...document.querySelectorAll('button[title*="lacks"]')].map((b) => b.innerText),
  ...[...document.querySelectorAll('a[href]')].map((a) => a.pathname + a.search)
    .filter((to) => /^\/(map|topics|published|audit|doctor|sagas|flows|commands|webhooks|notifications)|(consumer|handler|subscription)=billing/.test(to)),
]`

//test:slow
func TestTeamSeesItsOwnProblemsAndNoDeadEnds(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env, func(cfg *admin.Config) { cfg.Anonymous = false })
	env.Relay(outbox.RelayConfig{})
	var mended atomic.Bool
	ids := map[string]string{}
	for consumer, text := range map[string]string{"mail": "the mailbox is full", "billing": "their secret"} {
		env.Handle(mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			if mended.Load() {
				return nil
			}
			return mesh.Permanent(errors.New(text))
		}))
		e := mesh.Event{Consumer: consumer, Type: "order.placed", AggregateType: "order", AggregateID: "O-1", Payload: []byte(`{"note":"` + text + `"}`)}
		ids[consumer] = env.Write(e)[0].Row.ID
		e.NotBefore = time.Now().Add(time.Hour)
		env.Write(e)
		env.AwaitStatus(ids[consumer], outbox.StatusFailed)
	}
	token := s.token(t, "operator@mail")
	var b *tab
	for _, screen := range []screen{phone, {width: 1440, height: 1000, dark: true}, desk} {
		b = newTab(t, s.base, screen)
		b.open("/")
		b.sees("No token?")
		b.keys(token + "\r")
		b.sees("1 problem needs attention")
		for _, page := range [][2]string{
			{"/", "order.placed is failing in mail"}, {"/failures", "the mailbox is full"}, {"/events", "O-1"}, {"/events/" + ids["mail"], "mail failed, attempt 1"},
			{"/scheduled", "O-1"}, {"/dead-letters", "order.placed"}, {"/subscriptions/mail", "the mailbox is full"}, {"/subscriptions/billing", "only the state and counts"},
			{"/subscriptions", "billing"}, {"/jobs", "No jobs"}, {"/find?id=order/O-1", "order.placed"}, {"/find?id=mailbox", "order/O-1"},
		} {
			b.open(page[0])
			b.sees(page[1])
			if found := eval[[]string](b, deadEnds); len(found) > 0 || strings.Contains(b.text(), "their secret") {
				t.Errorf("%s has the dead ends %q, and says:\n%s", page[0], found, b.text())
			}
		}
	}
	b.open("/events/" + ids["billing"])
	b.sees("outbox:event:view@billing")
	mended.Store(true)
	b.open("/")
	b.press("Review and replay")
	b.press("Try again")
	b.sees("mail handled the event")
	env.AwaitStatus(ids["mail"], outbox.StatusDispatched)
}

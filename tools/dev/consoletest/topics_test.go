//go:build full

package consoletest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

type placed struct{ Cents int }

var orderPlaced = mesh.Topic[placed]{Type: "order.placed", AggregateType: "order"}

// serveTopics publishes order.placed, which loyalty handles and mail fails on, and order.viewed, which nobody subscribes to.
func serveTopics(t *testing.T) *server {
	t.Helper()
	env := meshtest.New(t)
	env.Mesh.Service = "storefront"
	env.Handle(
		mesh.Handle(orderPlaced.Subscriber("loyalty", mesh.FromOldest), func(context.Context, mesh.Delivery[placed]) error { return nil }),
		mesh.Handle(orderPlaced.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[placed]) error {
			return mesh.Permanent(errors.New("no such mailbox"))
		}))
	env.Relay(outbox.RelayConfig{})
	err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
		viewed := mesh.Topic[placed]{Type: "order.viewed", AggregateType: "order"}
		_, err := outbox.New(nil).Publish(t.Context(), tx, orderPlaced.New("O-1", placed{1200}), viewed.New("O-1", placed{}))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return serve(t, env)
}

//test:slow
func TestPublishedEventShowsEachSubscriber(t *testing.T) {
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
	b.open("/topics")
	b.sees("no subscribers order.viewed")
	b.press("order.placed")
	b.sees("1 event published, 1 kept")
	accessible()
	b.press("Show events")
	b.sees("1 exhausted, 1 handled")
	b.keys("j\r")
	b.sees("no such mailbox")
	b.sees("1200")
	accessible()
	b.press("mail")
	b.press("Copied from the published event")
	b.sees("2 subscribers: 1 exhausted, 1 handled")

	b.open("/find?id=O-1")
	b.sees("O-1 stopped at mail: no such mailbox")
	b.press("All records")
	b.sees("published for order O-1: 1 exhausted, 1 handled")
	b.sees("published for order O-1: no subscribers")

	b.openPalette()
	b.keys("viewed")
	b.press("order.viewed topic")
	b.sees("Nobody subscribes")
}

func TestScheduledPublishIsSentEarly(t *testing.T) {
	t.Parallel()
	s := serveTopics(t)
	err := pgx.BeginFunc(t.Context(), s.env.Pool, func(tx pgx.Tx) error {
		e := orderPlaced.New("O-2", placed{})
		e.NotBefore = time.Now().Add(time.Hour)
		_, err := outbox.New(nil).Publish(t.Context(), tx, e)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	b := newTab(t, s.base, desk)
	b.open("/scheduled")
	b.sees("O-2 (published)")
	b.press("order.placed")
	b.press("Send now…")
	b.confirm("Send now")
	b.press("in the outbox")
	b.sees("2 subscribers: 1 exhausted, 1 handled")
}

//test:slow
func TestEndpointFormOffersTopics(t *testing.T) {
	t.Parallel()
	s := serveTopics(t)
	b := newTab(t, s.base, desk)
	b.open("/topics")
	b.sees("order.viewed") // the form reads the topics once
	b.open("/webhooks")
	b.press("New endpoint")
	b.run(chromedp.WaitVisible(chromedp.CSS("dialog[open] select")))
	b.keys("acme\thttp://127.0.0.1:1/in") // the form begins with topics
	b.confirm("Create endpoint")
	b.sees("Must name each published type")
	b.keys("view")
	b.press("order.viewed")
	b.press("order.placed")
	b.confirm("Create endpoint")
	b.sees("from topics")
	list, err := s.admin.Service.Endpoints.List(t.Context())
	if err != nil || len(list) != 1 {
		t.Fatalf("got %d endpoints, want 1: %v", len(list), err)
	}
	if e := list[0]; !slices.Equal(e.Consumers, []string{endpoints.TopicsConsumer}) || len(e.Types) != 2 {
		t.Errorf("got the types %v of %v, want both topics", e.Types, e.Consumers)
	}
	b.open("/topics/order.viewed")
	b.sees("webhook-topics no process") // the verdict of its endpoint: no process sends webhooks here
}

//test:slow
func TestOperatorSubscribesRebuildsAndUnsubscribes(t *testing.T) {
	t.Parallel()
	b := newTab(t, serveTopics(t).base, desk)
	typeInto := func(id, text string) {
		t.Helper()
		b.run(chromedp.WaitVisible(chromedp.CSS("#" + id)))
		eval[chromedp.Void](b, `document.getElementById('`+id+`').focus()`)
		b.keys(text)
	}
	b.open("/topics/order.viewed")
	b.sees("Nobody subscribes")
	b.press("Subscribe…")
	typeInto("consumer", "loyalty")
	typeInto("start", "T")
	b.confirm("Subscribe")
	b.sees("From the oldest event")

	b.press("Rebuild…")
	typeInto("start", "T")
	typeInto("act-word", "loyalty")
	b.confirm("Rebuild")
	b.sees("loyalty is paused. Empty its read model")
	b.sees("Rebuilt once")
	b.open("/subscriptions/loyalty")
	b.press("Resume…")
	b.sees("every event counts twice")
	typeInto("act-word", "emptied")
	b.confirm("Resume loyalty")
	b.sees("Resumed loyalty")
	b.open("/topics/order.viewed")

	b.press("Unsubscribe…")
	typeInto("act-word", "loyalty")
	b.confirm("Unsubscribe")
	b.sees("Unsubscribed: loyalty")
}

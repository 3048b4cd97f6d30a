//go:build full

package cli

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestTapIsOperatedByItsName(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	o.Relay(outbox.RelayConfig{})
	var mended atomic.Bool
	stats := func(consumer string) mesh.Subscription {
		return mesh.Tap("stats", mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			if mended.Load() {
				return nil
			}
			return mesh.Permanent(errors.New("broken"))
		}))
	}
	_, stop := o.Handle(stats("mail"), stats("stock"))
	o.Write(meshtest.Event("mail"), meshtest.Event("stock"))
	o.AwaitCount(outbox.StatusFailed, 2)

	awaitScreen(t, "events ls --subscriber stats", "The events of stats are those of stats-on-mail, stats-on-stock.", "exhausted")
	for _, flags := range []string{"", direct} {
		awaitScreen(t, "subs show stats"+flags, "listens to mail, stock")
	}
	o.expect(exitUsage, "", "give --subscriber stats-on-mail or stats-on-stock", "events summary --subscriber stats")
	mended.Store(true)
	o.expect(exitOK, "", "", "events replay --subscriber stats --yes")
	o.AwaitCount(outbox.StatusDispatched, 4)

	stop()
	o.Write(meshtest.Event("mail"))
	o.await("stats-on-mail", "events ls --subscriber stats --status waiting")
	o.expect(exitOK, `set the subscription's Name to "counts"`, "", "subs rename stats counts --force"+direct)
	o.expect(exitOK, "stops copying the events of mail, stock for it, and skips its unhandled copies", "", "subs rm counts --yes --force"+direct)
	o.AwaitCount(outbox.StatusSkipped, 1)
}

func TestSubscriberWithEventsIsNotTakenForASubscriptionOfItsName(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	shop := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	shop.Name = "shop"
	o.Handle(shop)
	handled := o.Write(meshtest.Event("mail"))[0].Row.ID
	o.await(handled, "events ls --subscriber shop")
	own := o.Write(meshtest.Event("shop"))[0].Row.ID
	if items := answers[client.EventPage](o, exitOK, "events ls --subscriber shop")[0].Items; len(items) != 1 || items[0].Id != own {
		t.Errorf("got %+v, want only the event of the consumer shop", items)
	}
}

//test:slow
func TestAbsentWebhookProcessIsOneProblemOnATerminal(t *testing.T) {
	t.Parallel()
	o, direct := operatedDirectly(t)
	o.admin.Service.WebhookClient.AllowedHosts = []string{"127.0.0.1"}
	stop := o.Run("webhooks", must(endpoints.NewRunner(endpoints.RunnerConfig{Conn: o.NC, Mesh: mesh.Config{Logger: o.Log}, Client: o.admin.Service.WebhookClient}))(t).Run)
	o.Relay(outbox.RelayConfig{})
	var received atomic.Int64
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { received.Add(1) }))
	t.Cleanup(receiver.Close)
	o.expect(exitOK, "was created", "", "webhooks create --name acme --subscriber mail --url "+receiver.URL)
	o.expect(exitOK, "was created", "", "webhooks create --name globex --topic order.placed --url "+receiver.URL)
	emit := func() {
		o.Write(meshtest.Event("mail"))
		o.publishOrder("order.placed")
	}
	emit()
	meshtest.Await(t, "both webhooks", func() bool { return received.Load() == 2 })
	doctor := "doctor --timeout 20s" + direct
	meshtest.Await(t, "doctor to find nothing about webhooks", func() bool {
		_, shown := screenOf(t, doctor)
		return !strings.Contains(shown, "webhook")
	})
	awaitScreen(t, "topics ls"+direct, "webhook-topics", "healthy")

	stop()
	emit()
	shown := awaitScreen(t, doctor, "role webhook is not running: 2 events waiting for webhook endpoints")
	if strings.Count(shown, "jetmesh serve") != 1 || strings.Contains(shown, "webhook-router") {
		t.Errorf("want the remedy once, and no router:\n%s", shown)
	}
	awaitScreen(t, "topics ls"+direct, "no process")
}

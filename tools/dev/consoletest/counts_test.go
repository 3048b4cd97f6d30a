//go:build full

package consoletest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/tooltest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// orderEvents is how many events the healthy owner handles, and each of its taps and endpoints does not.
const orderEvents = 7

// knownState has events in every state, at owners, taps and webhook endpoints.
type knownState struct {
	*server
	order string // id of an event of the healthy owner
}

func newKnownState(t *testing.T) knownState {
	env := meshtest.New(t)
	s := serve(t, env)
	api, err := client.New(client.Config{URL: s.base})
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(nil, err)
	env.Relay(outbox.RelayConfig{})

	succeed := func(context.Context, mesh.Delivery[[]byte]) error { return nil }
	exhaust := func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no such table")) }
	retry := func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.RetryAfter(time.Hour, errors.New("busy"))
	}
	asNamed := func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		switch d.AggregateID {
		case "exhausted", "skipped":
			return exhaust(ctx, d)
		case "retrying":
			return retry(ctx, d)
		}
		return nil
	}
	ledger := mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), asNamed)
	subs := []mesh.Subscription{
		mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed), mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), asNamed), ledger,
		mesh.Tap("audit", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), exhaust)), mesh.Tap("search", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), retry)),
		mesh.Tap("archive", mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), succeed)),
	}
	for i := range 4 { // more than the overview has lanes for
		subs = append(subs, mesh.Handle(mesh.RawRoute(fmt.Sprint("shop", i), mesh.AnyType), exhaust))
	}
	for i := range subs {
		subs[i].Unordered = subs[i].Name != ledger.Name // only ledger has blocked events
	}
	m, _ := env.Handle(subs...)
	meshtest.Await(t, "all durables", func() bool { list, _ := engine.Of(m).Registry.Durables(t.Context()); return len(list) == len(subs) })
	must(engine.Of(m).Registry.PauseSubscription(t.Context(), "archive", time.Now().Add(time.Hour), ""))

	must(engine.Of(m).Topology.ChangeStreams(t.Context(), mesh.Topology{WebhookQueueDepth: 100}, nil))
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: env.NC, Mesh: mesh.Config{Logger: env.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	must(nil, err)
	env.Run("endpoints", runner.Run)
	meshtest.Await(t, "a process that delivers queues", func() bool { list, _ := hookqueue.Of(m).Runners(t.Context()); return len(list) > 0 })
	partner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnprocessableEntity) }))
	t.Cleanup(partner.Close)
	for _, name := range []string{"acme", "globex"} {
		e, err := api.CreateWebhookEndpoint(t.Context(), client.WebhookEndpointInput{
			Name: name, Url: partner.URL, Consumers: []string{"orders"}, Secret: "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", RetryClientErrors: new(false),
		}, client.CreateWebhookEndpointParams{})
		must(nil, err)
		if name == "acme" {
			must(api.DisableWebhookEndpoint(t.Context(), e.Id, client.Action{Reason: "maintenance"}, client.DisableWebhookEndpointParams{}))
		}
	}

	write := func(consumer, aggregate string, n int) (id string) {
		for range n {
			id = env.Write(mesh.Event{Consumer: consumer, Type: consumer + ".changed", AggregateType: "account", AggregateID: aggregate, Payload: []byte(`{}`)})[0].Row.ID
		}
		return id
	}
	state := knownState{server: s, order: write("orders", "A-1", orderEvents)}
	write("mail", "exhausted", 3)
	write("mail", "retrying", 2)
	write("mail", "handled", 4)
	write("ledger", "retrying", 5)
	write("ledger", "handled", 1)
	for i := range 4 {
		write(fmt.Sprint("shop", i), "S-1", 1)
	}
	skipped := write("mail", "skipped", 1)
	env.AwaitStatus(skipped, outbox.StatusFailed)
	must(api.SkipEvent(t.Context(), skipped, client.Action{Reason: "not needed"}, client.SkipEventParams{}))
	env.AwaitCount(outbox.StatusFailed, 3+2+1+4+2*orderEvents)
	env.AwaitCount(outbox.StatusDispatched, 2*orderEvents+4+1) // with the router's copies
	return state
}

// rows counts the outbox's rows for the consumers that match a pattern. It counts all unsettled events as blocked.
func (k knownState) rows(t *testing.T, consumers string) (c client.Counts) {
	t.Helper()
	err := k.env.Pool.QueryRow(t.Context(), `
		select count(*) filter (where status in ('pending', 'dispatching')), count(*) filter (where status = 'failed' and next_retry_at is not null),
			count(*) filter (where status = 'failed' and next_retry_at is null), count(*) filter (where status = 'skipped')
		from mesh.outbox where consumer ~ $1`, consumers).Scan(&c.Blocked, &c.Retrying, &c.Exhausted, &c.Skipped)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// shows waits until one element that matches the selector has all the texts.
func (b *tab) shows(selector string, texts ...string) {
	b.t.Helper()
	b.await(fmt.Sprintf("%q in one %s", texts, selector), func() bool {
		return eval[bool](b, `((selector, texts) => [...document.querySelectorAll(selector)].some((e) => {
			const said = ' ' + e.innerText.replace(/\s+/g, ' ').trim() + ' '
			return texts.every((text) => said.includes(' ' + text + ' '))
		}))(%s, %s)`, selector, texts)
	})
}

func (b *tab) rowsAre(n int) {
	b.t.Helper()
	b.await(fmt.Sprintf("%d rows at %s", n, b.address()), func() bool {
		return eval[bool](b, `!!document.querySelector('tbody tr[tabindex], .state') && document.querySelectorAll('tbody tr[tabindex]').length === %s`, n)
	})
}

// commandLine returns a function that waits until a command prints a text.
func commandLine(t *testing.T, adminURL string) func(text string, args ...string) {
	path, err := tooltest.Build("../../..", "./cmd/jetmesh", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return func(text string, args ...string) {
		t.Helper()
		var last string
		meshtest.Await(t, fmt.Sprintf("jetmesh %s to print %q", args, text), func() bool {
			cmd := exec.CommandContext(t.Context(), path, append(args, "--admin-url", adminURL)...)
			cmd.Env = []string{"HOME=" + filepath.Dir(path)}
			out, _ := cmd.CombinedOutput()
			if string(out) != last {
				last = string(out)
				t.Logf("jetmesh %s:\n%s", args, out)
			}
			return strings.Contains(strings.Join(strings.Fields(last), " "), text)
		})
	}
}

//test:slow
func TestEveryCountAgreesWithTheDatabase(t *testing.T) {
	t.Parallel()
	k := newKnownState(t)
	prints := commandLine(t, k.base)
	f := fmt.Sprintf
	own, mail, ledger, shop := k.rows(t, ""), k.rows(t, "mail"), k.rows(t, "ledger"), k.rows(t, "shop3")
	// Endpoints have no rows. globex exhausts each order, and acme leaves it pending, as the tap archive does.
	all := client.Counts{Pending: 2 * orderEvents, Blocked: own.Blocked - orderEvents, Retrying: own.Retrying, Exhausted: own.Exhausted + orderEvents, Skipped: own.Skipped}
	mailFailing := f("%d exhausted, %d retrying", mail.Exhausted, mail.Retrying)
	b := newTab(t, k.base, desk)

	b.open("/")
	b.shows(".nav a", f("Failures %d", all.Exhausted))
	b.shows(".stage", f("Waiting %d and %d at webhook endpoints", own.Blocked, orderEvents))
	b.shows(".stage", "Running 0")
	b.shows(".lanes tr", f("audit 0 0 %d exhausted", orderEvents))
	b.shows(".lanes tr", "mail 0 0 "+mailFailing)
	b.shows(".lanes tr", f("6 others %d 0 %d exhausted, %d retrying", orderEvents+ledger.Blocked, shop.Exhausted, orderEvents+ledger.Retrying))
	b.shows(".lanes tr", f("Webhooks %d 0 %d exhausted", orderEvents, orderEvents))
	b.shows(".need", "orders.changed is failing in audit", f("%d events exhausted", orderEvents), "Review and replay")
	b.shows(".need", "mail.changed is failing in mail", f("%d events %s", mail.Exhausted+mail.Retrying, mailFailing), "Pause mail")
	b.press("Show more problems")
	b.shows(".need", "account/retrying is waiting in ledger", f("%d events waiting", ledger.Blocked))
	for _, button := range []string{"Pause orders", "Pause audit", "Pause shop0"} {
		if strings.Contains(b.text(), button) {
			t.Errorf("the overview offers %q", button)
		}
	}
	b.press("orders.changed is failing in globex")
	b.sees(f("%d events in", orderEvents))

	b.open("/subscriptions")
	b.shows("tr", "healthy orders", "0 0 0")
	b.shows("tr", "failing audit", f("0 0 %d exhausted", orderEvents))
	b.shows("tr", "retrying search", f("0 0 %d retrying", orderEvents))
	b.shows("tr", "archive", f("%d 0 0", orderEvents))
	b.shows("tr", "failing mail", "0 0 "+mailFailing)
	b.shows("tr", "ledger account/retrying waits behind a failure", f("%d 0 %d retrying", ledger.Blocked, ledger.Retrying))
	details := map[string]client.Counts{"orders": {}, "mail": mail, "ledger": ledger, "audit": {Exhausted: orderEvents}, "search": {Retrying: orderEvents}, "archive": {Pending: orderEvents}}
	for name, c := range details {
		b.press(name)
		b.shows(".pane", name, f("Waiting %d Running 0 Retrying %d Exhausted %d Skipped %d", c.Pending+c.Blocked, c.Retrying, c.Exhausted, c.Skipped))
		if strings.Contains(b.text(), "All events are handled") != (name == "orders") {
			t.Errorf("only orders has handled all events, but %s says:\n%s", name, b.text())
		}
		if name == "ledger" {
			b.shows(".pane li", "account/retrying", f("%d events waiting", ledger.Blocked))
		}
	}

	b.open("/failures")
	b.shows(".filters", f("Exhausted %d", all.Exhausted), f("Retrying %d", all.Retrying), f("Skipped %d", all.Skipped))
	b.open("/failures?handler=mail")
	b.shows(".filters", f("Exhausted %d", mail.Exhausted), f("Retrying %d", mail.Retrying), f("Skipped %d", mail.Skipped))

	b.open("/events?exhausted=true")
	for _, n := range []int{own.Exhausted, own.Retrying, orderEvents} {
		b.shows("main a", f("%d events", n))
	}
	b.rowsAre(own.Exhausted)
	b.open("/dead-letters")
	b.rowsAre(all.Exhausted)
	b.shows("tr", "orders.changed", "globex")
	b.gone("hook_")

	b.open("/webhooks")
	b.shows("tr", "acme", f("%d 0", orderEvents))
	b.shows("tr", "globex", f("0 %d exhausted", orderEvents))

	b.press("globex")
	b.shows(".pane", f("Retrying 0 Exhausted %d", orderEvents))

	b.open("/find?id=A-1")
	b.sees(f("%d records: %d exhausted", 4*orderEvents, 2*orderEvents))
	b.shows(".tree tr", "endpoint acme", "It is disabled.", "waiting")
	b.open("/events/" + k.order)
	b.sees("It is retrying at search-on-orders.")
	b.sees("It is waiting at archive-on-orders.")
	b.sees("It is waiting at webhook endpoint acme, which is disabled.")
	b.gone("No action is needed")
	b.gone("hook_")
	if !eval[bool](b, `!!document.querySelector('.verdict > .is-dead')`) {
		t.Error("the event is marked as handled, although it is exhausted at a tap")
	}

	b.open("/events?consumer=audit-on-orders")
	b.rowsAre(orderEvents)
	b.open("/events/" + taps.CopyID(uuid.MustParse(k.order), "audit-on-orders").String())
	b.sees("Copied from the original")
	b.shows(".tree tr", "orders", "handled")
	b.gone("webhook-router")

	prints(f("Events: %d pending, 0 in flight, %d blocked, %d retrying, %d exhausted, %d skipped.", all.Pending, all.Blocked, all.Retrying, all.Exhausted, all.Skipped), "overview")
	prints("account/retrying is blocked in ledger", "overview")
	prints(f("account/retrying: %d behind event", ledger.Blocked), "subs", "show", "ledger")
	prints("which is disabled", "trace", k.order)
}

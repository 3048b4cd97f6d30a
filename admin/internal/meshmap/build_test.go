package meshmap

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

// describe has a line for each handler and each unhandled consumer.
func describe(m client.MeshMap) string {
	var b strings.Builder
	for _, t := range m.Types {
		for _, h := range t.Handlers {
			fmt.Fprintf(&b, "%s: %s %s idle=%t exhausted=%d\n", t.EventType, h.Service, h.State, h.Idle, h.Exhausted)
		}
		for _, u := range t.Unhandled {
			fmt.Fprintf(&b, "%s: %s\n", t.EventType, u.Reason)
		}
	}
	return b.String()
}

func shopWriting(consumer string, eventTypes ...string) facts {
	shop := outboxTraffic{OutboxAnswer: client.OutboxAnswer{Name: "shop", Source: "1", Answered: true}}
	for _, eventType := range eventTypes {
		shop.Routes = append(shop.Routes, client.TrafficRoute{EventType: eventType, Consumer: consumer})
	}
	f := facts{snap: &snapshot.Snapshot{}, outboxes: []outboxTraffic{shop}}
	f.snap.Topics.Mesh = &topicwatch.Mesh{}
	return f
}

func expect(t *testing.T, f facts, want string) client.MeshMap {
	t.Helper()
	m := build(f)
	if got := describe(m); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	return m
}

func TestSubscriptionWithoutProcessStaysOnTheMap(t *testing.T) {
	f := shopWriting("mail", "order.paid", "order.sent")
	f.snap.Subscriptions = []meshtype.SubscriptionState{
		{Name: "mail", Kind: meshtype.KindOwner, Consumers: []string{"mail"}, Durable: &meshtype.Durable{}},
		{Name: "shop-stats", Kind: meshtype.KindOwner, Consumers: []string{"shop-stats-on-mail"}, Durable: &meshtype.Durable{}},
		{Name: "shopping", Kind: meshtype.KindOwner, Consumers: []string{"lists"}, Durable: &meshtype.Durable{}},
		{Name: "removed", Kind: meshtype.KindOwner, Consumers: []string{"mail"}},
	}
	f.snap.Taps = taps.All{"shop-stats-on-mail": {Source: "mail", Types: map[string]time.Time{"order.sent": {}}}}
	expect(t, f, `*: shopping stopped idle=true exhausted=0
order.paid: mail stopped idle=false exhausted=0
order.sent: mail stopped idle=false exhausted=0
order.sent: shop stopped idle=false exhausted=0
`)
}

func TestWebhookEndpointsAreOneService(t *testing.T) {
	f := shopWriting("hooks", "order.paid", "user.created")
	for i, pattern := range []string{"order.*", "order.paid", "refund.*"} {
		name := fmt.Sprint("hook_", i)
		f.snap.Endpoints = append(f.snap.Endpoints, client.WebhookEndpoint{Subscription: name, Enabled: true, Consumers: []string{"hooks"}, EventTypes: []string{pattern}})
	}
	for _, name := range []string{"hook_0", "hook_1"} {
		f.failures = append(f.failures, snapshot.TypeFailures{Subscription: name, Source: "1", Consumer: "hooks", EventType: "order.paid", Exhausted: 2})
	}
	expect(t, f, `order.paid: webhook endpoints running idle=false exhausted=4
refund.*: webhook endpoints running idle=true exhausted=0
user.created: no_handler
`)
}

func TestFailuresOfTapsAndRoutersAreShownAtTheirSource(t *testing.T) {
	f := shopWriting("mail", "order.paid")
	f.snap.Taps = taps.All{}
	f.snap.Endpoints = []client.WebhookEndpoint{{Subscription: "hook_1", Enabled: true, Consumers: []string{"mail"}}}
	for name, consumer := range map[string]string{"stats": "stats-on-mail", endpoints.RouterOf("mail"): taps.RouterConsumer("mail")} {
		f.snap.Taps[consumer] = taps.Tap{Source: "mail", Types: map[string]time.Time{mesh.AnyType: {}}}
		f.snap.Subscriptions = append(f.snap.Subscriptions, meshtype.SubscriptionState{Name: name, Kind: meshtype.KindOwner, Consumers: []string{consumer}, Durable: &meshtype.Durable{}})
		f.failures = append(f.failures, snapshot.TypeFailures{Subscription: name, Source: "1", Consumer: consumer, EventType: "order.paid", Exhausted: 1})
	}
	m := expect(t, f, `order.paid: webhook endpoints running idle=false exhausted=1
order.paid: stats stopped idle=false exhausted=1
`)
	if paid := m.Types[0]; len(paid.Writers) != 1 || paid.Handlers[1].Kind != client.MapTap || paid.Handlers[1].Consumer != "mail" {
		t.Errorf("got %+v; want one writer, and a tap of mail", paid)
	}
}

func TestSilentOutboxMakesTheMapIncomplete(t *testing.T) {
	f := shopWriting("mail")
	f.outboxes[0].Answered = false
	f.snap.Topics.Mesh.Reports = []subscribers.Report{{Source: "1", Types: map[string]subscribers.TypeReport{"order.placed": {Kept: 1}}}}
	if m := expect(t, f, "order.placed: no_subscriber\n"); m.Complete {
		t.Error("got a complete map, want an incomplete one")
	}
}

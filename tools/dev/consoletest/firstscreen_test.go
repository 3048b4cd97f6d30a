//go:build full

package consoletest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestPagesAgreeOnASubscriberWithoutAProcess(t *testing.T) {
	t.Parallel()
	env, topic := meshtest.New(t), mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
	env.Relay(outbox.RelayConfig{})
	env.Mesh.Service = "shop"
	m, stop := env.Handle(outbox.Handle(outbox.New(env.Pool), topic.Subscriber("loyalty-points-for-returning-customers", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil }))
	if err := engine.Of(m).WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	stop()
	env.Mesh.Service = "logistics"
	env.Handle(mesh.Handle(mesh.RawRoute("carrier", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("the carrier knows no address"))
	}))
	parcel := meshtest.Event("carrier")
	parcel.AggregateID = "O-3"
	env.AwaitStatus(env.Write(parcel)[0].Row.ID, outbox.StatusFailed)
	if err := outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(t.Context(), tx, topic.New("O-3", 1), topic.New("O-4", 1))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	base := serve(t, env, func(c *admin.Config) { c.Environment = "production" }).base
	b := newTab(t, base, desk)
	for _, page := range []string{"/topics", "/map", "/subscriptions"} {
		b.open(page)
		b.sees("no process")
	}
	b.sees("The service shop is not running. Of the other subscribers, 1 needs attention.")
	b.sees("Subscribers 2")
	b.open("/")
	b.sees("2 problems need attention.")
	if first := eval[string](b, `document.querySelector('.need h3').textContent`); first != "Service shop is not running" {
		t.Errorf("the first problem is %q", first)
	}
	if n := eval[int](b, `document.querySelectorAll('.btn-main').length`); n != 1 {
		t.Errorf("the overview has %d primary buttons", n)
	}
	b.gone("Webhooks")
	b.press("More")
	b.sees("Webhooks")
	if !eval[bool](b, `(async () => {
		document.body.dispatchEvent(new KeyboardEvent('keydown', { key: '/', bubbles: true }));
		await new Promise((next) => setTimeout(next)); // the next key cannot come sooner
		return document.activeElement.matches('dialog.palette input');
	})()`) {
		t.Error("a key right after / would be lost")
	}
	b.open("/find?id=O-3")
	b.sees("O-3 stopped at carrier: the carrier knows no address")
	b.press("Review and replay")
	b.sees("Similar failures")

	for _, s := range []screen{phone, {width: 640, height: 400}} { // the second is a laptop at 200 %
		b := newTab(t, base, s)
		b.open("/")
		b.sees("2 problems need attention.")
		if eval[bool](b, `document.documentElement.scrollWidth > innerWidth || [...document.querySelectorAll('.environment')].some((e) => e.scrollWidth > e.clientWidth)`) {
			t.Errorf("at %v the page is too wide, or the environment is clipped", s)
		}
		if fixed := eval[string](b, `getComputedStyle(document.querySelector('.nav')).position`) == "fixed"; fixed != (s == phone) {
			t.Errorf("at %v the menu is fixed: %t", s, fixed)
		}
	}
}

func TestLargeMapOpensOnWhatFails(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var events []mesh.Event
	for i := range 32 {
		name := fmt.Sprintf("service%02d", i)
		env.Mesh.Service = name
		env.Handle(mesh.Handle(mesh.RawRoute(name, mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
			if d.AggregateID == "bad" {
				return mesh.Permanent(errors.New("no"))
			}
			return nil
		}))
		events = append(events, meshtest.Event(name))
	}
	env.Write(events...)
	env.AwaitCount(outbox.StatusDispatched, len(events))
	b := newTab(t, serve(t, env, func(c *admin.Config) { c.OutboxName = "shop" }).base, desk)
	b.open("/map")
	b.sees("This shows shop and its neighbours: 30 of 32 connections.")
	events[7].AggregateID = "bad"
	env.AwaitStatus(env.Write(events[7])[0].Row.ID, outbox.StatusFailed)
	b.sees("This shows what is failing: 1 of 32 connections.")
	boxes := eval[[]string](b, `[...document.querySelectorAll('.map-box b')].sort((a, b) => a.getBoundingClientRect().x - b.getBoundingClientRect().x).map((e) => e.textContent)`)
	if strings.Join(boxes, " ") != "shop service07" {
		t.Errorf("from left to right the map has %q", boxes)
	}
}

//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestBacklogExplainsItself(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		var seconds atomic.Int64
		seconds.Store(1)
		sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
			return retry.Sleep(ctx, time.Duration(seconds.Load())*time.Second)
		})
		sub.Concurrency = 2
		o.Handle(sub)
		pace := func() client.Pace { return *look[client.Subscription](o, "/subscriptions/mail").Pace }
		for range 12 {
			o.writeSeparate("mail", 1)
			time.Sleep(10 * time.Second)
		}
		if p := pace(); p.Slots != 2 || p.Busy != 0 || p.RunSeconds != 1 || p.Trend != "" || p.CatchUpSeconds != 0 {
			t.Errorf("without a backlog, the pace is %+v", p)
		}

		seconds.Store(6)
		o.writeSeparate("mail", 100)
		time.Sleep(90 * time.Second)
		p := pace() // 70 events are left, which take 210 s
		if p.Busy != 2 || p.RunSeconds != 6 || p.EarlierRunSeconds != 1 || p.PerMinute < 18 || p.PerMinute > 22 {
			t.Errorf("want 2 busy slots, 6 s a run after 1 s, and 20 a minute; got %+v", p)
		}
		if p.Trend != "falling" || p.CatchUpSeconds < 160 || p.CatchUpSeconds > 280 {
			t.Errorf("want it caught up in about 210 s; got %+v", p)
		}

		for range 8 {
			o.writeSeparate("mail", 10)
			time.Sleep(10 * time.Second)
		}
		if p := pace(); p.Trend != "not-falling" || p.CatchUpSeconds != 0 {
			t.Errorf("with more arrivals than runs, the pace is %+v", p)
		}
	})
}

//test:slow
func TestSlotsThatAllHangGetANoticeWithinAMinute(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		for consumer, limit := range map[string]int{"plain": 0, "limited": 2} {
			for range max(limit, 1) {
				sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error { <-ctx.Done(); return ctx.Err() })
				sub.Concurrency = 3
				sub.Timeout = 10 * time.Minute
				sub.Limit.Concurrency = limit
				o.Handle(sub)
			}
			o.writeSeparate(consumer, 10)
		}
		time.Sleep(time.Minute)
		for _, name := range []string{"plain", "limited"} {
			o.expectHealth(name, "stalled notice")
		}
		causes := look[client.Overview](o, "/overview").Causes
		if len(causes) != 2 || !strings.Contains(causes[0].Remedy, "jetmesh events cancel") {
			t.Errorf("want a notice for each that advises to cancel, got %+v", causes)
		}
		o.expectNobodyCalled()

		for _, run := range look[client.Subscription](o, "/subscriptions/plain").Running {
			o.cancel(run.EventId, "cancel")
		}
		time.Sleep(70 * time.Second)
		o.expectHealth("plain", "stalled notice")
	})
}

func TestEventsThatWaitForTheirNotesAreNotBlamed(t *testing.T) {
	meshtest.Jobs(t)
	incident(t, func(t *testing.T, o *onCall) {
		o.write("billing", 10)
		holder, err := o.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer holder.Rollback(t.Context())
		const notes = `insert into mesh.inbox (subscription, consumer, event_type, key, event_id)
			select consumer, consumer, event_type, coalesce(idempotency_key, '#' || id), id from mesh.outbox`
		if _, err := holder.Exec(t.Context(), notes); err != nil {
			t.Fatal(err)
		}
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		sub := outbox.Handle(outbox.New(o.Pool), mesh.RawRoute("billing", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil })
		sub.Concurrency = 1
		sub.Timeout = 10 * time.Minute
		o.Handle(sub)
		time.Sleep(time.Minute)
		causes := look[client.Overview](o, "/overview").Causes
		if len(causes) != 1 || !strings.Contains(causes[0].Remedy, "events are not at fault") {
			t.Errorf("want a notice that blames no event, got %+v", causes)
		}
	})
}

func TestFailureGroupNamesTheProcessThatHasAllItsFailures(t *testing.T) {
	meshtest.Jobs(t)
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		for _, instance := range []string{"shop-1", "shop-2"} {
			service := *o.Env
			service.Mesh.Instance = instance
			handle := func(ctx context.Context, d mesh.Delivery[[]byte]) error {
				_ = retry.Sleep(ctx, time.Second)
				switch {
				case d.AggregateID == "bad":
					return mesh.Permanent(errors.New("no such address"))
				case instance == "shop-2":
					return mesh.Permanent(fmt.Errorf("wrong secret for event %s", d.ID))
				}
				return nil
			}
			owner := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), handle)
			owner.Concurrency = 1
			service.Handle(owner, mesh.Tap("audit", owner))
		}
		time.Sleep(time.Second)
		for range 40 {
			o.writeFor("mail", "good", "good")
			time.Sleep(2 * time.Second)
		}
		for range 10 {
			o.writeFor("mail", "bad", "bad")
			time.Sleep(2 * time.Second)
		}
		time.Sleep(5 * time.Second)
		groups := look[client.FailureGroupList](o, "/failure-groups").Groups
		if len(groups) != 4 {
			t.Fatalf("want two groups for the owner and two for the tap, got %+v", groups)
		}
		for _, g := range groups {
			path, want := "/failure-groups/origin?sampleId="+g.SampleId, ""
			if g.Subscription != "" {
				path += "&subscription=" + g.Subscription
			}
			if strings.Contains(g.Error, "secret") {
				want = "shop-2"
			}
			if origin := look[client.FailureOrigin](o, path); origin.Instance != want || !strings.Contains(origin.Text, want) {
				t.Errorf("%q at %q has the origin %+v, want %q", g.Error, g.Subscription, origin, want)
			}
		}
	})
}

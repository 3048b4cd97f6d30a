//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (o *onCall) expectCharted(subscription string, want int) {
	o.t.Helper()
	got := 0
	for _, rate := range look[client.RateList](o, "/rates?subscription="+subscription).Items {
		got += rate.Handled
	}
	if got != want {
		o.t.Errorf("the chart of %s counts %d handled events, want %d", subscription, got, want)
	}
}

func TestRunsThatTimeOutAreNoProgress(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		sub := outbox.Handle(outbox.New(o.Pool), mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[[]byte]) error {
			if d.AggregateID == "hangs" {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		sub.Timeout = 30 * time.Second
		sub.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
		o.Handle(sub)
		time.Sleep(5 * time.Second)
		o.write("mail", 15)
		time.Sleep(time.Second)
		hangs := meshtest.Event("mail")
		hangs.AggregateID = "hangs"
		o.Write(slices.Repeat([]mesh.Event{hangs}, 60)...)
		for range 8 { // an operator watches
			time.Sleep(10 * time.Second)
			look[client.Subscription](o, "/subscriptions/mail")
		}
		if p := look[client.Subscription](o, "/subscriptions/mail").Pace; p.PerMinute != 0 || p.CatchUpSeconds != 0 || p.Trend != "not-falling" || p.ConnectionHolders != "" {
			t.Errorf("want a rate of 0, no estimate, and no blame for the pool; got %+v", p)
		}
		o.expectCharted("mail", 15)
	})
}

func TestChartCountsEachSuccessOnce(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		handle := func(_ context.Context, d mesh.Delivery[[]byte]) error {
			switch id := d.AggregateID; {
			case id == "permanent":
				return mesh.Permanent(errors.New("no"))
			case id == "stuck":
				return mesh.RetryAfter(time.Hour, errors.New("no"))
			case id == "postponed":
				return mesh.Postpone(time.Hour, errors.New("not yet"))
			case id == "flaky" && d.Attempt < 4:
				return mesh.RetryAfter(time.Millisecond, errors.New("no"))
			}
			return nil
		}
		plain, ordered := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), handle), mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), handle)
		time.Sleep(5 * time.Second)
		for i := range 2 { // each process ends before its next report
			_, stop := o.Handle(meshtest.Unordered(plain), ordered)
			for _, consumer := range []string{"mail", "ledger"} {
				o.writeFor(consumer, fmt.Sprint("a", i), fmt.Sprint("b", i))
				if i == 0 {
					o.writeFor(consumer, "stuck", "permanent", "postponed", "flaky")
				}
			}
			o.AwaitCount(outbox.StatusDispatched, 6+4*i)
			stop()
		}
		time.Sleep(90 * time.Second)
		o.expectCharted("mail", 5)
		o.expectCharted("ledger", 5)
	})
}

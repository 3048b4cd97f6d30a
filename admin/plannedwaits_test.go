//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (o *onCall) expectNobodyCalled() {
	o.t.Helper()
	overview := look[client.Overview](o, "/overview")
	if slices.ContainsFunc(overview.Causes, func(c client.Cause) bool { return c.NeedsPerson }) {
		o.t.Errorf("the overview calls a person: %+v", overview.Causes)
	}
}

// writeFor writes one event for each aggregate id, and returns their ids.
func (o *onCall) writeFor(consumer string, aggregates ...string) (ids []string) {
	for _, aggregate := range aggregates {
		e := meshtest.Event(consumer)
		e.AggregateID = aggregate
		ids = append(ids, o.Write(e)[0].Row.ID)
	}
	return ids
}

// stalledEvents returns the consumers of which doctor says that an event makes no progress.
func (o *onCall) stalledEvents() (consumers []string) {
	for _, f := range look[client.DoctorReport](o, "/doctor").Findings {
		if f.Check == "outbox.stalled" && f.Level != "ok" {
			consumers = append(consumers, f.Subject)
		}
	}
	return consumers
}

//test:slow
func TestOrderedSubscriberThatPostponesNeedsNobodyUntilEventsAreHeld(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		var throttled atomic.Bool
		sub := mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			if d.AggregateID == "blocked" && throttled.Load() {
				<-ctx.Done()
				return ctx.Err()
			}
			return mesh.Postpone(20*time.Second, errors.New("not paid yet"))
		})
		sub.Concurrency = 2
		sub.Timeout = 10 * time.Second
		o.Handle(sub)
		ids := o.writeFor("shipping", "1", "2", "3", "1", "1")
		for _, wait := range []time.Duration{140 * time.Second, 140 * time.Second} {
			time.Sleep(wait)
			if h := look[client.Subscription](o, "/subscriptions/shipping").Health; h.State == "stalled" || h.State == "behind" {
				t.Fatalf("shipping is %s: %+v", h.State, *h.Conditions)
			}
			o.expectNobodyCalled()
			if got := o.stalledEvents(); len(got) > 0 {
				t.Fatalf("doctor calls %v stalled", got)
			}
		}
		if p := look[client.Subscription](o, "/subscriptions/shipping").Pace; p != nil && p.Trend != "" {
			t.Errorf("want no backlog, got %+v", p)
		}
		if why := look[client.EventDetail](o, "/events/"+ids[0]).WaitReason; why.Code != "postponed" {
			t.Errorf("the postponed event waits because: %+v", why)
		}
		for _, id := range ids[3:] { // or they would need a person after five minutes
			if _, err := (operator.Operator{DB: o.Pool, Mesh: o.NewMesh()}).Skip(t.Context(), id, operator.Action{}); err != nil {
				t.Fatal(err)
			}
		}
		throttled.Store(true)
		o.writeFor("shipping", "blocked", "blocked", "blocked")
		time.Sleep(6 * time.Minute) // the other aggregates' handlers still run, so only this one is blocked
		o.expectHealth("shipping", "blocked attention")
	})
}

func TestEventBehindAPlannedRetryIsNotCalledStalled(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		for _, consumer := range []string{"ordered", "limited"} {
			sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
				return mesh.RetryAfter(time.Hour, errors.New("the carrier is closed"))
			})
			sub.Unordered = consumer != "ordered"
			if sub.Unordered {
				sub.Limit = mesh.Limit{Rate: 1, Per: time.Hour}
			}
			o.Handle(sub)
			o.writeFor(consumer, "1")
			time.Sleep(5 * time.Second)
			o.writeFor(consumer, "1")
		}
		time.Sleep(3 * time.Minute)
		if got := strings.Join(o.stalledEvents(), " "); got != "limited" {
			t.Errorf("doctor calls %q stalled, want only the subscriber that keeps no order", got)
		}
	})
}

func TestReplicaWhoseSlotsHoldLongJobsCallsNobody(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		start := func(instance string, takes time.Duration) {
			service := *o.Env
			service.Mesh.Instance = instance
			sub := mesh.Handle(mesh.RawRoute("export", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error { return retry.Sleep(ctx, takes) })
			sub.Concurrency = 1
			service.Handle(sub)
		}
		start("slow", 8*time.Minute)
		o.write("export", 1)
		time.Sleep(5 * time.Second)
		start("quick", 10*time.Second)
		o.write("export", 20)
		time.Sleep(2 * time.Minute)
		o.expectNobodyCalled()
	})
}

func TestJobsThatAlwaysTakeLongGetNoNotice(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		sub := mesh.Handle(mesh.RawRoute("export", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error { return retry.Sleep(ctx, 80*time.Second) })
		sub.Concurrency = 1
		sub.Timeout = 10 * time.Minute
		o.Handle(sub)
		o.write("export", 5)
		time.Sleep(155 * time.Second)
		o.expectHealth("export", "healthy ok")
	})
}

// A deploy's gate may run doctor with --strict.
func TestDoctorDoesNotWarnOfALongJobAmongQuickOnes(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		sub := mesh.Handle(mesh.RawRoute("export", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			if d.AggregateID == "large" {
				return retry.Sleep(ctx, 5*time.Minute)
			}
			return retry.Sleep(ctx, time.Second)
		})
		sub.Concurrency = 1
		sub.Timeout = 10 * time.Minute
		o.Handle(sub)
		o.writeFor("export", "1", "large", "2", "3")
		time.Sleep(2 * time.Minute)
		o.expectHealth("export", "stalled notice")
		for _, f := range look[client.DoctorReport](o, "/doctor").Findings {
			if f.Subject == "export" && f.Level != "ok" {
				t.Errorf("doctor says: %s", f.Found)
			}
		}
	})
}

func TestChartsCountPostponedEventsAsRetrying(t *testing.T) {
	meshtest.Jobs(t)
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		o.Handle(mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			return mesh.Postpone(time.Hour, errors.New("not paid yet"))
		}))
		o.write("shipping", 2)
		time.Sleep(3 * time.Minute)
		points := look[client.Charts](o, "/charts").Points
		if !slices.ContainsFunc(points, func(p client.ChartPoint) bool { return p.Retrying != nil && *p.Retrying == 2 && p.Planned == 2 }) {
			t.Errorf("none of %d points has 2 retrying events that are postponed", len(points))
		}
	})
}

func TestPostponedEventsAreNoFailuresForMonitors(t *testing.T) {
	meshtest.Jobs(t)
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{PollInterval: time.Minute})
		_, stop := o.Handle(mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			return mesh.Postpone(time.Hour, errors.New("the carrier is down"))
		}))
		o.write("shipping", 2)
		expectCauses := func(when string) {
			var got []string
			for _, c := range look[client.Overview](o, "/overview").Causes {
				got = append(got, fmt.Sprint(c.Consumer, " ", c.Code, " ", c.Count, " ", strings.Contains(c.Text, "retrying")))
			}
			if want := []string{"shipping events-waiting 2 false"}; !slices.Equal(got, want) {
				t.Errorf("%s, the causes are %q, want %q", when, got, want)
			}
		}
		time.Sleep(20 * time.Second)
		o.expectHealth("shipping", "healthy ok")
		if got, want := *look[client.Overview](o, "/overview").Health, (client.HealthCounts{Ok: 1}); got != want {
			t.Errorf("the overview counts %+v, want %+v", got, want)
		}
		o.expectNobodyCalled()
		expectCauses("while the service runs")
		stop()
		time.Sleep(20 * time.Second)
		expectCauses("after it has stopped")
	})
}

func TestOrderedEventThatIsPostponedAfterAFailureIsNoFailure(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		var runs runLog
		sub := mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
			switch {
			case d.AggregateID == "broken":
				return mesh.RetryAfter(time.Hour, errors.New("the carrier is down"))
			case runs.start(d.ID):
				return mesh.RetryAfter(time.Second, errors.New("the carrier is down"))
			}
			return mesh.Postpone(20*time.Second, errors.New("not paid yet"))
		})
		_, stop := o.Handle(sub)
		unpaid := o.writeFor("shipping", "1", "2")
		time.Sleep(30 * time.Second)
		o.expectHealth("shipping", "healthy ok")
		if why := look[client.EventDetail](o, "/events/"+unpaid[0]).WaitReason; why.Code != "postponed" {
			t.Errorf("the postponed event waits because: %+v", why)
		}
		o.writeFor("shipping", "broken")
		time.Sleep(10 * time.Second)
		for filter, want := range map[string][2]int{"": {3, 2}, `,"planned":false`: {1, 0}} {
			p := post[client.BatchPreview](o, "/events/skip-batch", `{"dryRun":true,"filter":{"consumer":["shipping"]`+filter+`}}`)
			if got := [2]int{p.Total, p.Planned}; got != want {
				t.Errorf("with %q, a skip takes %v events and postponed ones; want %v", filter, got, want)
			}
		}
		stop()
		time.Sleep(5 * time.Second)
		p := post[client.BatchPreview](o, "/events/skip-batch", `{"dryRun":true,"filter":{"consumer":["shipping"],"planned":false}}`)
		if p.Total != 1 {
			t.Errorf("without a process, a skip of failures takes %d events, and says %v", p.Total, p.Notes)
		}
	})
}

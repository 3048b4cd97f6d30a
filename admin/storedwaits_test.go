//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// listed returns the aggregate ids of all pages of a list, in its order.
func (o *onCall) listed(query string) (aggregates []string) {
	o.t.Helper()
	for cursor := ""; ; {
		page := look[client.EventPage](o, "/events?"+query+cursor)
		for _, e := range page.Items {
			aggregates = append(aggregates, e.AggregateId)
		}
		if page.NextCursor == "" {
			return aggregates
		}
		cursor = "&cursor=" + page.NextCursor
	}
}

// shipping is an ordered subscriber that keeps failing for the aggregate "broken", and postpones the others. It first
// fails once for those whose id begins with "failed".
func shipping(delay time.Duration) mesh.Subscription {
	var runs runLog
	sub := mesh.Handle(mesh.RawRoute("shipping", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		switch {
		case d.AggregateID == "broken":
			return mesh.RetryAfter(time.Hour, errors.New("the carrier is down"))
		case strings.HasPrefix(d.AggregateID, "failed") && runs.start(d.ID):
			return mesh.RetryAfter(time.Second, errors.New("the carrier is down"))
		}
		return mesh.Postpone(delay, errors.New("not paid yet"))
	})
	return sub
}

func TestOrderedPostponementsAreListedLikeOthers(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		o.Handle(shipping(20 * time.Second))
		ids := o.writeFor("shipping", "new1", "failed1", "new2", "broken", "failed2", "new1")
		time.Sleep(15 * time.Second)
		for query, want := range map[string]string{
			"state=waiting&state=retrying&planned=true":         "failed2 new2 failed1 new1",
			"state=waiting&state=retrying&planned=true&limit=1": "failed2 new2 failed1 new1",
			"state=waiting":  "new1",
			"state=retrying": "failed2 broken new2 failed1 new1",
			"planned=false":  "broken",
		} {
			if got := strings.Join(o.listed(query), " "); got != want {
				t.Errorf("%s lists %q, want %q", query, got, want)
			}
		}
		for i, want := range []string{"retrying postponed not paid yet", "retrying postponed not paid yet"} {
			e := look[client.EventDetail](o, "/events/"+ids[i])
			if got := fmt.Sprint(e.State, " ", e.WaitReason.Code, " ", e.ErrorMessage); got != want || e.WaitReason.Since.IsZero() {
				t.Errorf("event %d is %q since %s, want %q", i, got, e.WaitReason.Since, want)
			}
		}
		c := look[client.EventCounts](o, "/event-counts")
		if got, want := [3]int{c.Waiting, c.Retrying, c.Planned}, [3]int{1, 5, 4}; got != want {
			t.Errorf("waiting, retrying, of these postponed: got %v, want %v", got, want)
		}
		p := post[client.BatchPreview](o, "/events/skip-batch", `{"dryRun":true,"filter":{"state":["waiting","retrying"],"planned":true}}`)
		if p.Total != 4 || p.Planned != 4 {
			t.Errorf("a skip of postponed events takes %d, of which %d are postponed; want 4", p.Total, p.Planned)
		}
		services := look[client.MeshMap](o, "/map").Services
		if !slices.ContainsFunc(services, func(s client.MapService) bool { return s.Retrying == 1 }) {
			t.Errorf("the map lacks a service with one retrying event: %+v", services)
		}
	})
}

func TestSkipOfFailuresLeavesAnyNumberOfOrderedPostponements(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		o.Handle(shipping(time.Hour))
		events := []mesh.Event{meshtest.Event("shipping")}
		events[0].AggregateID = "broken"
		for i := range 1010 {
			events = append(events, meshtest.Event("shipping"))
			events[i+1].AggregateID = "failed" + strconv.Itoa(i)
		}
		o.Write(events...)
		time.Sleep(40 * time.Second)
		p := post[client.BatchPreview](o, "/events/skip-batch", `{"dryRun":true,"filter":{"consumer":["shipping"],"planned":false}}`)
		if p.Total != 1 {
			t.Errorf("a skip of failures takes %d events, want 1", p.Total)
		}
	})
}

func TestFailedCopyOfATapMayBePostponedLater(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		o.Handle(mesh.Tap("audit", shipping(time.Minute)))
		o.writeFor("shipping", "failed")
		time.Sleep(30 * time.Second)
		o.expectHealth("audit", "healthy ok")
		groups := look[client.FailureGroupList](o, "/failure-groups").Groups
		if len(groups) != 1 || groups[0].Planned != 1 || groups[0].SampleError != "not paid yet" {
			t.Errorf("want one postponed event with its reason, got %+v", groups)
		}
	})
}

func TestHandlersOwnWordsDoNotMakeAPostponementAFailure(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		o.Handle(mesh.Handle(mesh.RawRoute("flow-meters", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			return mesh.Postpone(time.Hour, errors.New("the run of read model meters has not ended"))
		}))
		o.write("flow-meters", 1)
		time.Sleep(5 * time.Second)
		if got := o.listed("planned=true"); len(got) != 1 {
			t.Errorf("%d events are postponed, want 1", len(got))
		}
	})
}

// deploy starts a version of an ordered subscriber that handles the given types.
func (o *onCall) deploy(instance string, handled *atomic.Int64, types ...string) (stop func()) {
	service := *o.Env
	service.Mesh.Instance = instance
	var subs []mesh.Subscription
	for _, eventType := range types {
		sub := mesh.Handle(mesh.RawRoute("shipping", eventType), func(context.Context, mesh.Delivery[[]byte]) error {
			handled.Add(1)
			return nil
		})
		subs = append(subs, sub)
	}
	_, stop = service.Handle(subs...)
	return stop
}

func (o *onCall) writeTypes(aggregate string, types ...string) (first string) {
	for _, eventType := range types {
		e := meshtest.Event("shipping")
		e.Type, e.AggregateID = eventType, aggregate
		if id := o.Write(e)[0].Row.ID; first == "" {
			first = id
		}
	}
	return first
}

func TestRollbackNamesTheMissingHandler(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		var handled atomic.Int64
		rollBack := o.deploy("v2", &handled, "order.placed", "order.changed")
		o.deploy("v1", &handled, "order.placed")
		rollBack()
		id := o.writeTypes("1", "order.changed", "order.placed")
		for range 19 { // other orders go on, so the subscriber never stands still
			o.writeTypes("2", "order.placed")
			time.Sleep(5 * time.Second)
		}
		time.Sleep(15 * time.Second)
		o.expectHealth("shipping", "blocked attention")
		o.expectFirst("no handler for event type order.changed", "topics unsubscribe")
		o.expectFinding("warning", "subscription.lag", "has had no handler for order.changed")
		if e := look[client.EventDetail](o, "/events/"+id); e.ErrorCode != mesh.CodeNoHandler {
			t.Errorf("the event has the code %q", e.ErrorCode)
		}
		o.deploy("v3", &handled, "order.placed", "order.changed")
		o.awaitCalm()
		meshtest.Await(t, "all events", func() bool { return handled.Load() == 21 })
	})
}

func TestSubscriberThatStandsStillForAMissingHandlerIsOneProblem(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		var handled atomic.Int64
		o.deploy("v1", &handled, "order.placed")
		o.writeTypes("1", "order.changed", "order.placed")
		time.Sleep(2 * time.Minute)
		o.expectHealth("shipping", "blocked attention")
		o.expectFirst("no handler for event type order.changed", "topics unsubscribe")
		if causes := look[client.Overview](o, "/overview").Causes; len(causes) != 1 {
			t.Errorf("one problem has these causes: %+v", causes)
		}
		o.deploy("v2", &handled, "order.placed", "order.changed")
		o.awaitCalm()
	})
}

//test:slow
func TestSlowRollingDeployOfANewHandlerCallsNobody(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		var handled atomic.Int64
		o.deploy("v1", &handled, "order.placed")
		for i := range 30 {
			if i == 6 { // the writer has had its new code for a minute
				o.deploy("v2", &handled, "order.placed", "order.changed")
			}
			o.writeTypes(strconv.Itoa(i%3), "order.changed", "order.placed")
			time.Sleep(10 * time.Second)
			o.expectNobodyCalled()
		}
		meshtest.Await(t, "all events", func() bool { return handled.Load() == 60 })
	})
}

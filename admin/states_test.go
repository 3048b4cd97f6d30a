//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func get[T any](s *server, path string) T {
	s.t.Helper()
	return as[T](s, s.token, "GET", path, "", 200)
}

// awaitStates waits until a subscriber's counts, the tabs' counts and the lists all have the wanted numbers, and each
// waiting event has the reason. It returns the waiting events.
func (s *server) awaitStates(subscriber string, want client.EventCounts, reason string) (waiting []client.Event) {
	s.t.Helper()
	want.Listed = true
	var last string
	defer func() {
		if last != "" {
			s.t.Log(last)
		}
	}()
	meshtest.Await(s.t, "the counts and lists of "+subscriber+" to agree", func() bool {
		tabs := get[client.EventCounts](s, "/event-counts?consumer="+subscriber)
		tabs.Handled = 0
		ofSubscription := &tabs
		if reason != "no_subscription" {
			r := s.ask("GET", base+"/subscriptions/"+subscriber, "")
			ofSubscription = decode[client.Subscription](s.t, r.body).States
		}
		last = fmt.Sprintf("%s: the tabs count %+v, the subscription %+v; want %+v", subscriber, tabs, ofSubscription, want)
		if !reflect.DeepEqual(tabs, want) || !reflect.DeepEqual(ofSubscription, &want) {
			return false
		}
		for state, n := range map[client.EventState]int{"waiting": want.Waiting, "running": want.Running, "retrying": want.Retrying, "exhausted": want.Exhausted, "skipped": want.Skipped} {
			list := get[client.EventPage](s, "/events?consumer="+subscriber+"&state="+string(state)).Items
			last = fmt.Sprintf("%s: want %d %s events, with the reason %s; the list is %+v", subscriber, n, state, reason, list)
			for _, e := range list {
				if e.State != state || state == client.EventWaiting && e.WaitReason.Code != reason {
					return false
				}
			}
			if len(list) != n {
				return false
			}
			if state == client.EventWaiting {
				waiting = list
			}
		}
		return true
	})
	last = ""
	return waiting
}

func (s *server) pause(subscription string) {
	s.t.Helper()
	until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	as[client.Subscription](s, s.token, "POST", "/subscriptions/"+subscription+"/pause", `{"until":"`+until+`"}`, 200)
}

func started(t *testing.T, env *meshtest.Env, subs ...mesh.Subscription) (stop func()) {
	t.Helper()
	m, stop := env.Handle(subs...)
	if err := engine.Of(m).WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	return stop
}

func TestCountsEqualListsWhileEventsWait(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	w := newWorker()
	defer close(w.release)
	slow, inOrder, held := w.on("slow"), w.on("in-order"), w.on("held")
	slow.Concurrency = 1
	retried := mesh.Handle(mesh.RawRoute("retried", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.RetryAfter(time.Hour, errors.New("not yet"))
	})
	started(t, env, meshtest.Unordered(w.on("stopped")))()
	started(t, env, meshtest.Unordered(w.on("paused")), meshtest.Unordered(slow), inOrder, held, retried)
	s.pause("paused")
	first := map[string]string{}
	for consumer, aggregate := range map[string]string{"stopped": "O-1", "paused": "O-1", "nobody": "O-1", "slow": "block", "in-order": "block", "held": "down", "retried": "O-1"} {
		e := about(consumer, aggregate)
		first[consumer] = env.Write(e, e, e)[0].Row.ID
	}
	s.awaitStates("paused", client.EventCounts{Waiting: 3}, "no_relay")

	env.Relay(outbox.RelayConfig{})
	s.awaitStates("nobody", client.EventCounts{Waiting: 3}, "no_subscription")
	s.awaitStates("stopped", client.EventCounts{Waiting: 3}, "no_process")
	if why := s.awaitStates("paused", client.EventCounts{Waiting: 3}, "paused")[0].WaitReason; why.By != "root" || why.Until.IsZero() {
		t.Errorf("got %+v; want a pause by root, with its end", why)
	}
	if list := s.awaitStates("slow", client.EventCounts{Waiting: 2, Running: 1}, "queued"); list[0].WaitReason.Ahead != 1 || list[1].WaitReason.Ahead != 0 {
		t.Errorf("got %+v; want the newer event behind the older", list)
	}
	for subscriber, want := range map[string]client.EventCounts{"in-order": {Waiting: 2, Running: 1}, "held": {Waiting: 2, Exhausted: 1}, "retried": {Waiting: 2, Retrying: 1}} {
		if why := s.awaitStates(subscriber, want, "earlier_event")[0].WaitReason; why.EventId != first[subscriber] {
			t.Errorf("%s: got %+v; want it behind %s", subscriber, why, first[subscriber])
		}
	}
	if got, want := get[client.Overview](s, "/overview").States, (&client.EventCounts{Waiting: 17, Running: 2, Retrying: 1, Exhausted: 1, Listed: true}); !reflect.DeepEqual(got, want) {
		t.Errorf("the overview counts %+v, want %+v", got, want)
	}
	viewer := s.newToken("viewer", "outbox:event:view")
	if why := as[client.EventDetail](s, viewer, "GET", "/events/"+first["paused"], "", 200).WaitReason; why != (client.WaitReason{Code: "paused", Text: "The subscriber paused is paused."}) {
		t.Errorf("without the permission for subscriptions: got %+v", why)
	}
}

//test:slow
func TestHangingHandlersShowAsRunning(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Mesh.Service = "shop"
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	release := make(chan struct{})
	again := mesh.Handle(mesh.RawRoute("again", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt == 1 {
			return mesh.RetryAfter(time.Millisecond, errors.New("once"))
		}
		<-release
		return nil
	})
	hang := func(context.Context, mesh.Delivery[[]byte]) error { <-release; return nil }
	deaf := mesh.Handle(mesh.RawRoute("deaf", mesh.AnyType), hang)
	deaf.Timeout = 100 * time.Millisecond
	batch := mesh.HandleBatch(mesh.RawRoute("batch", mesh.AnyType), func(context.Context, mesh.Batch[[]byte]) error { <-release; return nil })
	m, _ := env.Handle(again, deaf, batch, mesh.Handle(mesh.RawRoute("tapped", mesh.AnyType), newWorker().handle), mesh.Tap("stats", mesh.Handle(mesh.RawRoute("tapped", mesh.AnyType), hang)))
	if err := engine.Of(m).WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	written := env.Write(about("again", "O-1"), about("deaf", "O-1"), about("batch", "O-1"), about("batch", "O-2"), about("tapped", "O-1"))
	s.awaitStates("again", client.EventCounts{Running: 1}, "")
	s.awaitStates("batch", client.EventCounts{Running: 2}, "")
	if run := get[client.EventDetail](s, "/events/"+written[0].Row.ID).Running; run.Attempt != 2 || run.Instance != m.Instance() || run.Since.IsZero() {
		t.Errorf("got %+v; want the second attempt in %s", run, m.Instance())
	}
	meshtest.Await(t, "the handler to run past its timeout", func() bool {
		e := get[client.EventDetail](s, "/events/"+written[1].Row.ID)
		return e.State == client.EventRunning && e.Running.PastTimeout
	})
	s.awaitStates("tapped", client.EventCounts{}, "")
	meshtest.Await(t, "the tap's copy to run", func() bool {
		return len(get[client.EventPage](s, "/events?consumer=stats-on-tapped&state=running").Items) == 1
	})
	shop := get[client.ServiceList](s, "/services").Items[0]
	if shop.Name != "shop" || len(shop.Processes) != 1 || len(shop.Running) < 5 || shop.States.Running != 5 || !reflect.DeepEqual(shop.TapStates, &client.EventCounts{}) {
		t.Errorf("got %+v with %+v and %+v; want one process that runs 5 events, and no webhook queue", shop, shop.States, shop.TapStates)
	}
	close(release)
	meshtest.Await(t, "the runs to end", func() bool { return len(get[client.ServiceList](s, "/services").Items[0].Running) == 0 })
}

func TestSkippedWaitingEventsNeverRun(t *testing.T) {
	t.Parallel()
	for _, situation := range []string{"paused", "no_process", "no_relay"} {
		t.Run(situation, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			w := newWorker()
			topic := mesh.Topic[inCents]{Type: "price.imported", AggregateType: "price"}
			subs := []mesh.Subscription{
				mesh.Handle(mesh.RawRoute("prices", "order.created"), w.handle),
				mesh.Handle(topic.Subscriber("prices", mesh.FromOldest), func(ctx context.Context, d mesh.Delivery[inCents]) error {
					return w.handle(ctx, mesh.Delivery[[]byte]{Event: d.Event})
				}),
			}
			stop := started(t, env, subs...)
			s := serve(t, env)
			if situation == "no_process" {
				stop()
			} else {
				s.pause("prices")
			}
			env.Write(about("prices", "O-1"), about("prices", "O-2"))
			err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
				_, err := outbox.New(nil).Publish(t.Context(), tx, topic.New("P-1", inCents{}), topic.New("P-2", inCents{}), topic.New("P-3", inCents{}))
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			const skip = `{"filter":{"consumer":"prices","state":"waiting"}`
			left, reason := client.EventCounts{Waiting: 5}, situation
			if situation == "no_relay" {
				s.awaitStates("prices", client.EventCounts{Waiting: 2, WithoutCopy: 3}, situation)
				if p := as[client.BatchPreview](s, s.token, "POST", "/events/skip-batch", skip+`,"dryRun":true}`, 200); p.Count != 2 || p.WithoutCopy != 3 {
					t.Errorf("got %+v; want 2 events, and 3 left out", p)
				}
				if job := as[client.Job](s, s.token, "POST", "/events/skip-batch", skip+"}", 202); job.Total != 2 || !strings.Contains(job.Warning, "leaves out 3 published events") {
					t.Errorf("got %+v; want 2 events, and a warning", job)
				}
				env.AwaitCount(outbox.StatusSkipped, 2)
				left, reason = client.EventCounts{Waiting: 3, Skipped: 2}, "paused"
			}
			env.Relay(outbox.RelayConfig{})
			s.awaitStates("prices", left, reason)
			if e := get[client.PublishedEventPage](s, "/published-events").Items[0]; e.Subscribers[0].WaitReason.Code != reason || fmt.Sprint(e.EventStates) != "[{1 0 waiting}]" {
				t.Errorf("got %+v; want a copy that waits for the reason %s", e, reason)
			}
			if job := as[client.Job](s, s.token, "POST", "/events/skip-batch", skip+"}", 202); job.Total != left.Waiting || job.Warning != "" {
				t.Errorf("got %+v; want %d events, and no warning", job, left.Waiting)
			}
			s.awaitStates("prices", client.EventCounts{Skipped: 5}, "")

			if situation == "no_process" {
				started(t, env, subs...)
			} else {
				as[client.Subscription](s, s.token, "POST", "/subscriptions/prices/resume", "", 200)
			}
			env.AwaitStatus(env.Write(about("prices", "O-3"))[0].Row.ID, outbox.StatusDispatched)
			meshtest.Await(t, "every message to be answered", func() bool {
				sub := get[client.Subscription](s, "/subscriptions/prices")
				return sub.Lag+sub.AckPending == 0
			})
			w.mu.Lock()
			defer w.mu.Unlock()
			if len(w.runs) != 1 {
				t.Errorf("%d events ran, want only the one after the skip", len(w.runs))
			}
		})
	}
}

//test:slow
func TestSkipSaysHowManyEventsALaggingSubscriberLacks(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Tuning.CopyBatch, env.Tuning.MaxUnsettled = 2, 2
	topic := mesh.Topic[inCents]{Type: "price.imported", AggregateType: "price"}
	started(t, env, mesh.Handle(topic.Subscriber("prices", mesh.FromOldest), func(context.Context, mesh.Delivery[inCents]) error { return nil }))()
	s := serve(t, env)
	err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(t.Context(), tx, slices.Repeat([]mesh.Event{topic.New("P-1", inCents{})}, 6)...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	env.Relay(outbox.RelayConfig{})
	for skipped := 0; skipped < 6; skipped += 2 {
		s.awaitStates("prices", client.EventCounts{Waiting: 2, Skipped: skipped, WithoutCopy: 4 - skipped}, "no_process")
		job := as[client.Job](s, s.token, "POST", "/events/skip-batch", `{"filter":{"consumer":"prices","state":"waiting"}}`, 202)
		if job.Total != 2 || job.WithoutCopy != 4-skipped {
			t.Errorf("got %+v; want 2 events, and %d left out", job, 4-skipped)
		}
	}
	s.awaitStates("prices", client.EventCounts{Skipped: 6}, "")
}

//test:slow
func TestOverviewCountsTheBacklogWithoutNATS(t *testing.T) {
	t.Parallel()
	env, child := onChildNATS(t)
	s := serve(t, env)
	child.Kill()
	id := env.Write(about("orders", "O-1"), about("orders", "O-2"))[0].Row.ID
	meshtest.Await(t, "an outage with two waiting events", func() bool {
		o := get[client.Overview](s, "/overview")
		return o.State == "away" && o.States != nil && o.States.Waiting == 2
	})
	if e := get[client.EventDetail](s, "/events/"+id); e.State != client.EventWaiting || e.WaitReason.Code != "unknown" {
		t.Errorf("got %s with %+v; want an event that waits for NATS", e.State, e.WaitReason)
	}
}

func TestStoppedServiceIsOneProblem(t *testing.T) {
	t.Parallel()
	s, other := twoOutboxes(t)
	env, w := s.env, newWorker()
	env.Mesh.Service = "shop"
	started(t, env, w.on("loyalty"), w.on("mail"), w.on("stock"))()
	env.Mesh.Service = "bank"
	started(t, env, w.on("ledger"))
	env.Relay(outbox.RelayConfig{})
	other.env.Relay(outbox.RelayConfig{})
	env.Write(about("loyalty", "O-1"), about("mail", "O-1"), about("stock", "O-1"))
	other.env.Write(about("mail", "O-2"))

	for _, query := range []string{"", "?outbox=*"} {
		var o client.Overview
		meshtest.Await(t, "one problem with all events", func() bool {
			o = get[client.Overview](s, "/overview"+query)
			return len(o.Problems) == 1 && o.Problems[0].Count == 4 && o.States.Waiting == 3+len(o.Asked)/2
		})
		p := o.Problems[0]
		if o.Verdict != "1 problem needs attention." || p.Text != "Service shop is not running: 4 events waiting for loyalty, mail and stock." || !strings.HasPrefix(p.Remedy, "Start the service shop") {
			t.Errorf("got %q and %+v", o.Verdict, p)
		}
		if len(o.Causes) != 3 || o.Causes[0].Service != "shop" || o.CauseTotals[0].NeedsPerson != 3 || o.ProblemTotals[0].NeedsPerson != 1 {
			t.Errorf("got %+v; want a cause for each subscription of shop", o)
		}
	}
	all := get[client.ServiceList](s, "/services?outbox=*").Items
	if len(all) != 2 || all[0].Name != "bank" || len(all[0].Processes) != 1 || all[0].Health.Level != "ok" {
		t.Fatalf("got %+v; want a healthy bank, and shop", all)
	}
	if shop := all[1]; len(shop.Processes) != 0 || fmt.Sprint(shop.Consumers) != "[loyalty mail stock]" || shop.States.Waiting != 4 || shop.Health.State != "no-process" {
		t.Errorf("got %+v with %+v; want no process, and 4 waiting events", shop, shop.States)
	}
	for query, want := range map[string]int{"": 1, "outbox=*": 2} {
		mail := get[client.Subscription](s, "/subscriptions/mail?"+query)
		tabs := get[client.EventCounts](s, "/event-counts?consumer=mail&"+query)
		listed := get[client.EventPage](s, "/events?consumer=mail&state=waiting&"+query).Items
		if mail.Service != "shop" || mail.States.Waiting != want || tabs.Waiting != want || len(listed) != want {
			t.Errorf("%q: service %q, counts %+v and %+v, %d listed; want %d of shop", query, mail.Service, mail.States, tabs, len(listed), want)
		}
	}
	for _, service := range get[client.MeshMap](s, "/map?byService=true&focus=shop").Services {
		if service.Name == "shop" && len(service.Subscriptions) == 3 {
			return
		}
	}
	t.Error("the map has no service shop with three subscriptions")
}

func TestListsFilterByTenant(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	for _, tenant := range []string{"ann@example.com", "", "bob", "bob", "bob"} {
		now := meshtest.Event("mail")
		now.Headers = map[string]string{"tenant": tenant}
		later, published := now, now
		later.NotBefore = time.Now().Add(time.Hour)
		published.Consumer = ""
		env.Write(now, later)
		err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
			_, err := outbox.New(nil).Publish(t.Context(), tx, published)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	hiding := serve(t, env, func(cfg *admin.Config) { cfg.HiddenFields = []string{"tenant"} })
	for _, path := range []string{"/events", "/scheduled-events", "/published-events"} {
		type page struct{ Items []struct{ Tenant string } }
		if got := fmt.Sprint(get[page](s, path+"?limit=1&tenant=ann@example.com").Items); got != "[{ann@example.com}]" {
			t.Errorf("%s: got %s, want Ann's event", path, got)
		}
		if r := hiding.ask("GET", base+path, ""); r.status != 200 || strings.Contains(string(r.body), "bob") {
			t.Errorf("%s: got %s; want the tenants hidden", path, r)
		}
		if r := hiding.ask("GET", base+path+"?tenant=bob", ""); !r.names("tenant") {
			t.Errorf("%s: got %s; want the filter on a hidden field refused", path, r)
		}
	}
	if c := get[client.EventCounts](s, "/event-counts?tenant=bob"); c.Scheduled != 3 || c.Waiting != 3 {
		t.Errorf("got %+v; want 3 scheduled and 3 waiting events", c)
	}
	export := func(query string) string {
		return string(s.raw("GET", base+"/events/export?tenant=bob&state=waiting&state=scheduled&"+query, "", []string{"Authorization: Bearer " + s.token}).body)
	}
	if text := export("format=jsonl&payloads=true"); strings.Count(text, `"state":"waiting"`) != 3 || strings.Count(text, `"state":"scheduled"`) != 3 {
		t.Errorf("got %s; want Bob's six events", text)
	}
	for query, lastColumn := range map[string]string{"format=csv": "replaces", "format=csv&payloads=true": "withheld"} {
		if text := export(query); strings.Count(text, "\n") != 7 || !strings.Contains(text, ","+lastColumn+"\n") {
			t.Errorf("got %s; want six events, and the last column %s", text, lastColumn)
		}
	}
	const skip = `{"filter":{"state":["waiting"],"tenant":"bob"},"dryRun":true}`
	if p := as[client.BatchPreview](s, s.token, "POST", "/events/skip-batch", skip, 200); p.Total != 3 {
		t.Errorf("got %+v; want Bob's 3 events", p)
	}
	as[client.Problem](s, s.newToken("blind", "outbox:event:skip"), "POST", "/events/skip-batch", skip, 403)

	now := meshtest.Event(command.BridgeConsumer)
	now.Headers = map[string]string{"tenant": "eve"}
	later := now
	later.NotBefore = time.Now().Add(time.Hour)
	env.Write(now, later)
	for token, want := range map[string]int{s.token: 1, s.newToken("without-commands", "outbox:event:view"): 0} {
		listed := len(as[client.EventPage](s, token, "GET", "/events?tenant=eve", "", 200).Items)
		scheduled := len(as[client.EventPage](s, token, "GET", "/scheduled-events?tenant=eve", "", 200).Items)
		if c := as[client.EventCounts](s, token, "GET", "/event-counts?tenant=eve", "", 200); listed != want || scheduled != want || c.Waiting != want || c.Scheduled != want {
			t.Errorf("of Eve's commands, %d and %d are listed, and the counts are %+v; want %d each", listed, scheduled, c, want)
		}
	}
}

//go:build full

package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func (s *twoServices) subscriber(name string) repair.Subscriber {
	list := s.report().Subscribers
	return list[slices.IndexFunc(list, func(sub repair.Subscriber) bool { return sub.Subscription == name })]
}

func TestLongScanStopsNoOtherSubscriberAndNoUnorderedOne(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		exec(s.t, s.shop, `
			insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, attempt, settled_at)
			select gen_random_uuid(), 'billing', 'order.placed', 'order', 'old', '0', 'text/plain', 't', 'skipped', 1, now() from generate_series(1, 2000)`)
		_, stopRelay := s.shop.Relay(outbox.RelayConfig{})
		stock := outbox.Handle(outbox.New(s.billing.Pool), mesh.RawRoute("stock", mesh.AnyType), noEffect)
		s.start(stock)()
		s.lose(meshtest.Unordered(s.subscription()))
		// A locked row keeps billing's scan in its second batch.
		lock, err := s.shop.Pool.Begin(s.t.Context())
		requireNoError(s.t, err)
		defer lock.Rollback(s.t.Context())
		_, err = lock.Exec(s.t.Context(), `select from mesh.outbox where seq = 2005 for update`)
		requireNoError(s.t, err)

		s.recover(repair.Options{})
		s.start(meshtest.Unordered(s.subscription()), stock)
		meshtest.Await(s.t, "the repair of stock", func() bool { return s.subscriber("stock").State == repair.Repaired })
		s.handle(2)
		if got := s.subscriber("billing"); got.RowsRead != 2000 || len(got.AwaitsRelays) != 1 || len(got.AbsentRelays) > 0 {
			s.t.Errorf("got %+v, want a working relay that has read 2000 rows", got)
		}
		stopRelay()
		meshtest.Await(s.t, "the relay to be missed", func() bool { return len(s.subscriber("billing").AbsentRelays) == 1 })

		requireNoError(s.t, lock.Rollback(s.t.Context()))
		s.shop.Relay(outbox.RelayConfig{})
		if got := s.awaitEnd(); got.State != repair.Repaired {
			s.t.Errorf("got %+v", got)
		}
		s.expectEntries(false)
	})
}

// Three databases of one server are restored together.
//
//test:slow
func TestRepairEndsOrIsRefusedWithASmallMaxPayload(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		nc := faketime.NATS(t, natsd.Config{ConfigText: []byte("max_payload: 65536")}).Conn()
		shop := meshtest.On(t, faketime.Pool(t), nc)
		_, stopRelay := shop.Relay(outbox.RelayConfig{})
		restored := func(name string, subscribers int) (s *twoServices, subs []mesh.Subscription) {
			s = &twoServices{t: t, shop: shop, billing: meshtest.On(t, faketime.Pool(t), nc)}
			exec(t, s.billing, `create table entry (n int)`)
			var events []mesh.Event
			for i := range subscribers {
				events = append(events, meshtest.Event(fmt.Sprint(name, i)))
				for n := range 40 { // many long types fill the message with few subscribers
					sub := outbox.Handle(outbox.New(s.billing.Pool), mesh.RawRoute(fmt.Sprint(name, i), fmt.Sprintf("order.t%078d", n)), noEffect)
					subs = append(subs, sub)
				}
				subs = append(subs, outbox.Handle(outbox.New(s.billing.Pool), mesh.RawRoute(fmt.Sprint(name, i), "order.created"), noEffect))
			}
			stop := s.start(subs...)
			s.backUp()
			for _, w := range shop.Write(events...) {
				shop.AwaitStatus(w.Row.ID, outbox.StatusDispatched)
			}
			stop()
			s.restore()
			return s, subs
		}
		first, firstSubs := restored("a", 8)
		second, secondSubs := restored("b", 7)
		third, _ := restored("c", 9)
		stopRelay()
		first.recover(repair.Options{})

		// The second database's losses fit, but not their reports. The third one's do not fit at all.
		second.start(secondSubs...)
		for _, s := range []*twoServices{second, third} {
			_, err := repair.Start(t.Context(), s.operator(), repair.Options{})
			if got := s.report(); !errors.As(err, new(*marks.TooLargeError)) || got.Repairing() || !got.Needed() {
				t.Fatalf("got %v and %+v, want a refusal that starts nothing", err, got)
			}
		}
		requireNoError(t, repair.Accept(t.Context(), third.operator()))
		if got := third.report(); len(got.Subscribers) > 0 {
			t.Errorf("after accepting, the report is %+v", got)
		}

		shop.Relay(outbox.RelayConfig{})
		first.start(firstSubs...)
		first.awaitEnd()
		second.recover(repair.Options{})
		second.awaitEnd()
		second.expectAlarm(false)
		for s, want := range map[*twoServices]int{first: 8, second: 7} {
			if got := scan[int](t, s.billing, `select count(*) from mesh.inbox`); got != want {
				t.Errorf("%d effects are back, want %d", got, want)
			}
		}
	})
}

func noEffect(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }

func TestHandlersStoreNoLossFromAReadOnlyServer(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.lose(s.subscription())
		cfg := s.billing.Pool.Config()
		cfg.ConnConfig.RuntimeParams["default_transaction_read_only"] = "on"
		s.billing.Pool = pgtest.Open(s.t, cfg)
		s.start(s.subscription())
		s.expectAlarm(false)
		if got := s.report(); !got.Needed() {
			s.t.Errorf("recover reports %+v, want the loss", got)
		}
	})
}

// moveTo gives billing's database the identity of another server.
func (s *twoServices) moveTo(server string) {
	exec(s.t, s.billing, `create or replace function mesh.home() returns text language sql stable as $$ select '`+server+`/5' $$`)
}

//test:slow
func TestSecondRestoredDumpKeepsTheLossOfAStoppedSubscriber(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.lose(s.subscription())
		s.moveTo("second")
		time.Sleep(2 * marks.Margin)
		stock := outbox.Handle(outbox.New(s.billing.Pool), mesh.RawRoute("stock", mesh.AnyType), noEffect)
		s.start(stock)()
		exec(s.t, s.billing, `drop table backup_0, backup_1, backup_2`)
		s.backUp()
		s.start(stock)()
		s.restore()
		s.moveTo("third")
		s.recover(repair.Options{})
		s.start(s.subscription())
		s.awaitEnd()
		s.expectEntries(false)
	})
}

func TestLossFollowsItsDatabaseToAnotherServer(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.lose(s.subscription())
		s.start(s.subscription())()
		s.moveTo("upgraded")
		s.start(s.subscription())
		s.expectAlarm(true)
		requireNoError(s.t, repair.Accept(s.t.Context(), s.operator()))
		s.expectAlarm(false)
		if got := s.report(); got.Needed() {
			s.t.Errorf("after accepting, the report is %+v", got)
		}
	})
}

//test:slow
func TestLateSinceDoesNotHideAKnownLoss(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		backedUp := s.lose(s.subscription())
		time.Sleep(2 * marks.Margin)
		opts := repair.Options{Since: time.Now()}
		plan, err := repair.Inspect(s.t.Context(), s.operator(), opts)
		if err != nil || plan.Subscribers[0].Since.After(backedUp) {
			s.t.Fatalf("got %+v, %v; want a plan from %s", plan, err, backedUp)
		}
		s.recover(opts)
		s.start(s.subscription())
		s.awaitEnd()
		s.expectEntries(false)
		if got := s.recover(opts).Against(plan); !got.Complete() {
			s.t.Errorf("the repeat reports %+v", got)
		}
		plan.Subscribers[0].Since = backedUp.Add(-time.Hour)
		s.expectNotRepaired(s.report().Against(plan).Subscribers[0], "less than was planned")
		requireNoError(s.t, repair.Accept(s.t.Context(), s.operator()))
		s.expectNotRepaired(s.report().Against(plan).Subscribers[0], "no longer recorded")
	})
}

func TestSinceBeyondTheInboxIsWarnedOf(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.billing.Relay(outbox.RelayConfig{})
		backedUp := s.lose(s.subscription())
		for since, want := range map[time.Time]bool{backedUp: false, backedUp.Add(-time.Hour): true} {
			plan, err := repair.Inspect(s.t.Context(), s.operator(), repair.Options{Since: since})
			if got := strings.Contains(fmt.Sprint(plan.Warnings), "twice"); got != want || err != nil {
				s.t.Errorf("since %s: got %q, %v", since, plan.Warnings, err)
			}
		}
	})
}

//test:slow
func TestEarlierDoubtBeyondTheInboxIsWarnedOf(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		s.billing.Relay(outbox.RelayConfig{})
		s.leaveWorkUnmarked()
		s.moveTo("upgraded")
		s.start(s.subscription())()
		time.Sleep(2 * marks.Margin)
		s.lose(s.subscription())
		if got := s.report().Warnings; len(got) > 0 {
			s.t.Errorf("with all notes: got %q", got)
		}
		exec(s.t, s.billing, `delete from mesh.inbox where handled_at in (select handled_at from mesh.inbox order by 1 limit 2)`)
		if got := s.report().Warnings; !strings.Contains(fmt.Sprint(got), "The repair begins before the inbox's oldest note") {
			s.t.Errorf("without the first notes: got %q", got)
		}
	})
}

func TestRepairSaysThatItAsksFewerOutboxes(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		nc := faketime.NATS(t, natsd.Config{ConfigText: []byte("max_payload: 65536")}).Conn()
		s := &twoServices{t: t, shop: meshtest.On(t, faketime.Pool(t), nc), billing: meshtest.On(t, faketime.Pool(t), nc)}
		exec(t, s.billing, `create table entry (place int generated by default as identity, n int)`)
		s.shop.Relay(outbox.RelayConfig{})
		s.lose(s.subscription())
		if got := s.report().Warnings; len(got) > 0 {
			t.Errorf("with one outbox: got %q", got)
		}
		// These outboxes have never sent billing an event. NATS knows each by a durable like the shop's.
		m := s.shop.NewMesh()
		stream := m.Names.OutcomesStream()
		shop, err := m.JetStream().Consumer(t.Context(), stream, m.Names.OutcomesDurable(scan[string](t, s.shop, fixture.SourceID)))
		requireNoError(t, err)
		for range 250 {
			other := shop.CachedInfo().Config
			other.Name = m.Names.OutcomesDurable(uuid.NewString())
			other.Durable = other.Name
			other.FilterSubject, other.FilterSubjects = strings.Replace(other.FilterSubject, scan[string](t, s.shop, fixture.SourceID), other.Name, 1), nil
			_, err := m.JetStream().CreateConsumer(t.Context(), stream, other)
			requireNoError(t, err)
		}
		got := s.recover(repair.Options{})
		if !strings.Contains(fmt.Sprint(got.Warnings), "asks only those") || len(got.Subscribers[0].Outboxes) != 1 {
			t.Errorf("got %+v, want a warning, and a repair that asks only the shop", got)
		}
	})
}

func TestInboxKeepsItsNotesUntilTheRepairHasEnded(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		_, stopRelay := s.billing.Relay(outbox.RelayConfig{})
		time.Sleep(time.Second)
		stopRelay()
		s.lose(s.subscription())
		s.recover(repair.Options{})
		exec(s.t, s.billing, `update mesh.inbox set handled_at = handled_at - interval '1 hour'`)
		s.billing.Relay(outbox.RelayConfig{Retention: time.Minute, InboxRetention: 2 * time.Minute})
		time.Sleep(10 * time.Second)
		s.start(s.subscription())
		s.awaitEnd()
		s.expectEntries(false)
		meshtest.Await(s.t, "the old notes to be purged", func() bool { return scan[int](s.t, s.billing, `select count(*) from mesh.inbox`) <= 3 })
	})
}

func TestRepairNamesAMoveSinceTheBackup(t *testing.T) {
	for name, lost := range map[string]bool{"before": false, "since": true} {
		t.Run(name, func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				s.start(outbox.Handle(outbox.New(s.billing.Pool), mesh.RawRoute("stock", mesh.AnyType), noEffect))()
				if lost {
					s.backUp()
				}
				_, stop := s.shop.Handle(outbox.Handle(outbox.New(s.shop.Pool), mesh.RawRoute("billing", mesh.AnyType), noEffect))
				s.handle(1)
				stop()
				into := operator.MoveOptions{ToInbox: operator.Database{DB: s.billing.Pool}}
				_, err := fixture.Operator(s.shop, s.shop.NewMesh()).Move(s.t.Context(), mesh.Move{From: "billing", To: "invoicing"}, into)
				requireNoError(s.t, err)
				sub := s.subscription()
				sub.Name = "invoicing"
				stop = s.start(sub)
				s.handle(1)
				if !lost {
					s.backUp()
				}
				s.handle(1)
				stop()
				s.restore()
				if got := s.subscriber("invoicing"); strings.Contains(fmt.Sprint(got.NotRepaired), "in another database") != lost {
					s.t.Errorf("got %+v", got)
				}
			})
		})
	}
}

func (s *twoServices) vanished(wentBackTo time.Time) repair.Vanished {
	s.t.Helper()
	v, err := repair.FindVanished(s.t.Context(), s.operator(), wentBackTo)
	requireNoError(s.t, err)
	return v
}

func TestVanishedEventsNameWhoGetsThemTwice(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		ctx, began := s.t.Context(), time.Now()
		issued := mesh.Topic[int]{Type: "invoice.issued", AggregateType: "invoice"}
		s.start(
			mesh.Handle(issued.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error { return nil }),
			outbox.Handle(outbox.New(s.billing.Pool), issued.Subscriber("ledger", mesh.FromOldest), enter))
		for name, eventType := range map[string]string{"partner": issued.Type, "carrier": "parcel.sent"} {
			e := endpoints.Endpoint{Name: name, Consumers: []string{endpoints.TopicsConsumer}, Types: []string{eventType},
				Settings: webhook.Endpoint{URL: "https://partner.example/hook", Signing: new(false)}}
			_, err := endpoints.NewRegistry(s.billing.NewMesh()).Create(ctx, e, "test")
			requireNoError(s.t, err)
		}
		// This subscription stands in for the router, so that no webhook is sent.
		ignore := func(context.Context, mesh.Delivery[[]byte]) error { return nil }
		router := mesh.Handle(mesh.RawRoute(endpoints.TopicsConsumer, mesh.AnyType), ignore)
		router.Name = endpoints.RouterOf(endpoints.TopicsConsumer)
		s.start(engine.BuiltIn(router))
		_, stopRelay := s.billing.Relay(outbox.RelayConfig{})
		const publish = `select mesh.publish('invoice.issued', 'invoice', '1', '1', idempotency_key => 'invoice:1')`
		exec(s.t, s.billing, publish)
		s.billing.AwaitCount(outbox.StatusDispatched, 3)
		stopRelay()
		exec(s.t, s.billing, `create table sent as table mesh.outbox; delete from mesh.outbox; delete from mesh.topic_event`)

		want := []string{"endpoint partner", "mail"}
		got := s.vanished(began)
		if got.Count != 3 || !slices.Equal(got.MayGetTwice, want) || len(got.GetTwice) > 0 || got.Trimmed {
			s.t.Errorf("before the repair: got %+v, want a warning for %q", got, want)
		}
		for _, e := range got.Events {
			if len(e.DeliveredTo)+len(e.WaitsFor) != 1 {
				s.t.Errorf("got %+v, want one receiver", e)
			}
		}
		exec(s.t, s.billing, publish) // no relay copies it
		if got := s.vanished(began); got.Count != 0 || !slices.Equal(got.GetTwice, want) {
			s.t.Errorf("after the repair: got %+v, want repeats for %q", got, want)
		}

		stream, err := s.billing.NewMesh().Events(ctx)
		requireNoError(s.t, err)
		requireNoError(s.t, stream.Purge(ctx))
		exec(s.t, s.billing, `insert into mesh.outbox overriding system value table sent`)
		if got := s.vanished(began); !got.Trimmed || !slices.Contains(got.MayGetTwice, "mail") || slices.Contains(got.MayGetTwice, "ledger") {
			s.t.Errorf("without the messages: got %+v, want a warning for mail", got)
		}
		if got := s.vanished(time.Now().Add(time.Second)); got.Trimmed {
			s.t.Errorf("with a later backup: got %+v", got)
		}
	})
}

func TestVanishedLeavesOutOnlyARequestThatItsFlowHasSentAgain(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.start(outbox.Handle(outbox.New(s.billing.Pool), mesh.RawRoute("payments", mesh.AnyType), noEffect))
		request := func(key, op string) mesh.Event {
			e := meshtest.Event("payments")
			e.Headers = map[string]string{flowstate.HeaderKey: key, flowstate.HeaderOp: op}
			return e
		}
		_, stopRelay := s.billing.Relay(outbox.RelayConfig{})
		written := s.billing.Write(request("f/1", "forward"), request("f/1", "compensate"), request("g/1", "forward"))
		s.billing.AwaitCount(outbox.StatusDispatched, 3)
		stopRelay()
		exec(s.t, s.billing, `delete from mesh.outbox`)
		s.billing.Write(request("f/1", "forward"), request("h/1", "forward"))
		got := s.vanished(time.Time{})
		if got.Count != 2 || len(got.Events) != 2 || got.Events[0].ID != written[1].Row.ID || got.Events[1].ID != written[2].Row.ID {
			s.t.Errorf("got %+v, want the undo of f and the request of g", got)
		}
		if !slices.Equal(got.Participants, []string{"payments"}) {
			s.t.Errorf("the participants are %q, want payments", got.Participants)
		}
		s.billing.Write(request("f/1", "compensate"), request("g/1", "forward"))
		if got := s.vanished(time.Time{}); got.Count+len(got.Participants) > 0 {
			s.t.Errorf("got %+v after all were sent again", got)
		}
	})
}

func TestRaisedRetentionDoesNotHideAPurge(t *testing.T) {
	for name, c := range map[string]struct {
		published bool
		purge     string
		want      string
	}{
		"written":             {false, `delete from mesh.outbox; update mesh.meta set purged_written = jsonb_build_object('billing', now())`, repair.Incomplete},
		"only older, written": {false, `delete from mesh.outbox where seq = 1; update mesh.meta set purged_written = jsonb_build_object('billing', now())`, repair.Repaired},
		"copies":              {true, `delete from mesh.outbox`, repair.Incomplete},
		"copies and log":      {true, `delete from mesh.outbox; delete from mesh.topic_event; update mesh.topic set purged_until = now()`, repair.Incomplete},
		"only older copies":   {true, `delete from mesh.outbox where seq <= 2`, repair.Repaired},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				placed := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
				sub := outbox.Handle(outbox.New(s.billing.Pool), placed.Subscriber("billing", mesh.FromOldest), enter)
				s.publishes = c.published
				s.lose(sub)
				exec(s.t, s.shop, c.purge)
				s.recover(repair.Options{})
				s.start(sub)
				if got := s.awaitEnd(); got.State != c.want {
					s.t.Errorf("got %+v, want %s", got, c.want)
				}
			})
		})
	}
}

func TestRestoreOfAPublisherIsNamedThereAndAtItsRestoredSubscriber(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		ctx, shop := s.t.Context(), fixture.Operator(s.shop, s.shop.NewMesh())
		expectTrimmed := func(when string, want bool) {
			report, err := repair.Inspect(ctx, shop, repair.Options{})
			requireNoError(s.t, err)
			v, err := repair.FindVanished(ctx, shop, report.WentBackTo)
			if v.Trimmed != want || err != nil {
				s.t.Errorf("%s: got %+v, %v", when, v, err)
			}
			requireNoError(s.t, repair.NoteVanished(ctx, shop, v))
		}
		_, stopRelay := s.shop.Relay(outbox.RelayConfig{})
		time.Sleep(time.Second)
		exec(s.t, s.shop, `create table backup as table mesh.meta`)
		s.lose(s.subscription())
		time.Sleep(10 * time.Second)
		stream, err := shop.Mesh.Events(ctx)
		requireNoError(s.t, err)
		requireNoError(s.t, stream.Purge(ctx))
		expectTrimmed("while the relay runs", false)
		stopRelay()
		expectTrimmed("after it has stopped", false)

		exec(s.t, s.shop, `delete from mesh.outbox where seq > 1; update mesh.meta set lease_until = (select lease_until from backup)`)
		expectTrimmed("after the restore", true)
		s.shop.Relay(outbox.RelayConfig{})
		time.Sleep(10 * time.Second)
		expectTrimmed("after the relay's start", true)
		requireNoError(s.t, repair.Accept(ctx, shop))
		expectTrimmed("after accepting", false)

		s.recover(repair.Options{})
		s.start(s.subscription())
		s.expectNotRepaired(s.awaitEnd(), "was restored too")
	})
}

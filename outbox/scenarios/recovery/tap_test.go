//go:build full

package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/operator"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// effectTap is the transactional tap audit, which listens to orders.
func effectTap(env *meshtest.Env, eventType string) mesh.Subscription {
	return mesh.Tap("audit", outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", eventType), fixture.Effect))
}

// writeOrders writes n events. Only the first has no key.
func writeOrders(env *meshtest.Env, key string, n int) (ids []string) {
	events := slices.Repeat([]mesh.Event{meshtest.Event("orders")}, n)
	for i := 1; i < n; i++ {
		events[i].IdempotencyKey = fmt.Sprint(key, ":", i)
	}
	for _, w := range env.Write(events...) {
		ids = append(ids, w.Row.ID)
	}
	return ids
}

// awaitAudited waits until exactly n copies of the tap audit have a status. Postgres may be away meanwhile.
func awaitAudited(t *testing.T, env *meshtest.Env, status string, n int) {
	t.Helper()
	meshtest.Await(t, fmt.Sprintf("%d copies to be %s", n, status), func() bool {
		var got int
		err := env.Pool.QueryRow(t.Context(), `select count(*) from mesh.outbox where consumer like 'audit-on-%' and status = $1`, status).Scan(&got)
		return err == nil && got == n
	})
}

func expectEffects(t *testing.T, env *meshtest.Env, ids []string, want int) {
	t.Helper()
	for i, id := range ids {
		if got := fixture.EffectsOf(t, env, id); got != want {
			t.Errorf("event %d has %d effects, want %d", i, got, want)
		}
	}
}

// The tap asks for new events only, so a start that NATS has forgotten would leave the others out.
func TestTapThatIsDownWhileNATSLosesItsStoreMissesNothing(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for name, tapFirst := range map[string]bool{"the relay returns first": false, "the tap returns first": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			before := fixture.WithEffects(t)
			tap := effectTap(before, mesh.AnyType)
			tap.Start.New = true
			m, stopOwner := before.Handle(fixture.PlainHandler("orders"))
			requireNoError(t, engine.Of(m).Place(t.Context(), meshtest.Unordered(tap)))
			_, stop := before.Relay(outbox.RelayConfig{})
			ids := writeOrders(before, "sent", 3)
			awaitAudited(t, before, outbox.StatusDispatching, 3)
			before.AwaitCount(outbox.StatusDispatched, 3)
			stop()
			stopOwner()
			ids = append(ids, writeOrders(before, "unsent", 3)...)

			_, nc := natstest.Start(t)
			env := meshtest.On(t, before.Pool, nc)
			if tapFirst {
				requireNoError(t, engine.Of(env.NewMesh()).Place(t.Context(), meshtest.Unordered(tap)))
			}
			env.Handle(fixture.PlainHandler("orders"))
			env.Relay(outbox.RelayConfig{})
			ids = append(ids, writeOrders(env, "later", 3)...)
			env.AwaitCount(outbox.StatusDispatched, 9)
			env.Handle(tap)
			awaitAudited(t, env, outbox.StatusDispatched, 9)
			expectEffects(t, env, ids, 1)
		})
	}
}

func TestTapHasEachEffectOnceAfterARestoreOfItsOutbox(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for name, c := range map[string]struct{ copied, outcomesWait, unnoticed, recorded bool }{
		"copies lost":                        {},
		"copies lost, unnoticed":             {unnoticed: true},
		"copies lost, outcomes wait":         {outcomesWait: true},
		"copies lost, unnoticed, waiting":    {outcomesWait: true, unnoticed: true},
		"copies lost, with failure records":  {recorded: true},
		"copies kept":                        {copied: true},
		"copies kept, unnoticed and waiting": {copied: true, outcomesWait: true, unnoticed: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := fixture.NewRestorable(t)
			var ran fixture.Runs
			tap := mesh.Tap("audit", outbox.Handle(outbox.New(r.Pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
				if c.recorded && ran.Add(d.ID) == 1 {
					return errors.New("not yet")
				}
				return fixture.Effect(ctx, tx, d)
			}))
			tap = fixture.QuickRetries(tap)
			m := r.NewMesh()
			requireNoError(t, engine.Of(m).Place(t.Context(), meshtest.Unordered(tap)))
			send := func(n int) {
				_, stop := r.Relay(outbox.RelayConfig{})
				defer stop()
				meshtest.Await(t, "the relay to know the tap", func() bool { return scan[bool](t, r.Env, `select exists (select from mesh.tap)`) })
				awaitAudited(t, r.Env, outbox.StatusDispatching, n)
			}
			settle := func() {
				_, stopTap := r.Handle(tap)
				defer stopTap()
				_, stop := r.Relay(outbox.RelayConfig{})
				defer stop()
				awaitAudited(t, r.Env, outbox.StatusDispatched, 3)
			}
			send(0)
			ids := writeOrders(r.Env, "order", 3)
			if c.copied {
				send(3)
			}
			r.BackUp()
			if c.outcomesWait {
				send(3)
				r.HandleAll(tap)
			} else {
				settle()
			}
			r.RequireEffects(ids)
			if c.unnoticed { // only its age tells that a message is from before the restore
				meshtest.Await(t, "the allowance for clocks to pass", func() bool {
					return time.Since(fixture.EventsInfo(t, r.NC).State.LastTime) > clockskew.Processes
				})
				forgetPosition(r, m)
			}
			r.Restore()
			settle()
			r.RequireEffects(ids)
		})
	}
}

// The standby has the events, but neither the tap's declaration nor its copies.
//
//test:slow
func TestTapHasEachEffectOnceAfterAFailoverOfItsOutbox(t *testing.T) {
	t.Parallel()
	p := fixture.NewPair(t)
	p.Handle(fixture.PlainHandler("orders"))
	p.Relay(outbox.RelayConfig{})
	ids := writeOrders(p.Env, "order", 5)
	p.AwaitCount(outbox.StatusDispatched, 5)
	p.Part(t)
	p.Handle(fixture.QuickRetries(effectTap(p.Env, mesh.AnyType)))
	awaitAudited(t, p.Env, outbox.StatusDispatched, 5)
	p.FailOver(t)
	fixture.RecoverWhenAsked(t, p.Env, "audit")
	awaitAudited(t, p.Env, outbox.StatusDispatched, 5)
	expectEffects(t, p.Env, ids, 1)
}

// The next relay looks for the inbox note of each success that waits.
func TestRelayRestartSendsNoHandledCopyAgain(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	tap := meshtest.Unordered(effectTap(env, mesh.AnyType))
	requireNoError(t, engine.Of(env.NewMesh()).Place(t.Context(), tap))
	_, stop := env.Relay(outbox.RelayConfig{})
	ids := writeOrders(env, "order", 3)
	awaitAudited(t, env, outbox.StatusDispatching, 3)
	stop()
	env.Handle(tap)
	fixture.AwaitAcked(t, env, "audit", 3)
	exec(t, env, `delete from effect where event = $1`, ids[2])
	exec(t, env, `delete from mesh.inbox where event_id = $1`, ids[2])

	env.Relay(outbox.RelayConfig{})
	awaitAudited(t, env, outbox.StatusDispatched, 3)
	expectEffects(t, env, ids, 1)
	if got := scan[[]int](t, env, `select array(select generation from mesh.outbox where consumer = 'audit-on-orders' order by seq)`); !slices.Equal(got, []int{0, 0, 1}) {
		t.Errorf("the copies have the generations %v, want only the one without a note sent again", got)
	}
}

func TestTapGetsEventsAfterTheSequenceWasReset(t *testing.T) {
	t.Parallel()
	for _, reset := range []string{`truncate mesh.outbox restart identity`, `delete from mesh.outbox; select setval('mesh.outbox_seq_seq', 1)`} {
		for _, away := range []bool{false, true} {
			t.Run(fmt.Sprintf("%.6s, relay away=%t", reset, away), func(t *testing.T) {
				t.Parallel()
				env := meshtest.New(t)
				var s fixture.Sink
				env.Handle(fixture.PlainHandler("orders"), mesh.Tap("audit", s.On("orders")))
				_, stop := env.Relay(outbox.RelayConfig{})
				writeOrders(env, "before", 50)
				env.AwaitCount(outbox.StatusDispatched, 100)
				meshtest.Await(t, "the tap's place to be stored", func() bool {
					return scan[bool](t, env, `select place >= 100 and relay_low > 100 from mesh.tap, mesh.meta`)
				})
				if away {
					stop()
				}
				exec(t, env, reset)
				writeOrders(env, "after", 20)
				if away {
					env.Relay(outbox.RelayConfig{})
				}
				awaitAudited(t, env, outbox.StatusDispatched, 20)
				if s.Count() != 70 || len(s.Twice()) > 0 {
					t.Errorf("the tap has handled %d events, twice: %v", s.Count(), s.Twice())
				}
			})
		}
	}
}

func (s *twoServices) tap() mesh.Subscription { return mesh.Tap("audit", s.subscription()) }

// loseTapped is like lose, for a tap.
func (s *twoServices) loseTapped(tap mesh.Subscription) (backedUp time.Time) {
	stop := s.start(tap)
	s.handleTapped(2)
	s.backUp()
	backedUp = time.Now()
	s.handleTapped(3)
	stop()
	s.restore()
	return backedUp
}

func (s *twoServices) handleTapped(n int) {
	s.write(s.shop, n)
	awaitAudited(s.t, s.shop, outbox.StatusDispatched, s.written)
	time.Sleep(3 * time.Second)
}

func (s *twoServices) expectTappedEntries(want ...int) {
	s.t.Helper()
	awaitAudited(s.t, s.shop, outbox.StatusDispatched, s.written)
	s.expectAmounts(want...)
}

func TestRestoredTapIsRepairedLikeAnySubscriber(t *testing.T) {
	for name, c := range map[string]struct{ ordered, since, published bool }{
		"by its mark": {}, "in order": {ordered: true}, "with --since": {since: true}, "of a topic's subscriber": {published: true},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{})
				var owner fixture.Runs
				s.ownSource(c.published, &owner)
				tap := s.tap()
				tap.Unordered = !c.ordered
				var opts repair.Options
				if backedUp := s.loseTapped(tap); c.since {
					opts.Since = backedUp
					exec(s.t, s.billing, `truncate mesh.mark`)
				}
				s.start(tap)
				s.expectAlarm(!c.since)
				s.write(s.shop, 1)
				s.recover(opts)
				s.awaitEnd()
				if got := s.report().Subscribers; len(got) != 1 || got[0].Subscription != "audit" || got[0].State != repair.Repaired {
					s.t.Errorf("got %+v, want a complete repair of the tap", got)
				}
				s.expectAlarm(false)
				s.expectTappedEntries(1, 2, 3, 4, 5, 6)
				if got := scan[[]int](s.t, s.billing, `select array(select n from entry order by place)`); c.ordered && !slices.IsSorted(got) {
					s.t.Errorf("the entries are %v, want them in order", got)
				}
				if got := owner.Count("billing"); got != 6 {
					s.t.Errorf("the source's owner has run %d times for 6 events", got)
				}
			})
		})
	}
}

// ownSource starts an owner of the consumer billing in the shop.
func (s *twoServices) ownSource(published bool, runs *fixture.Runs) {
	route := charged
	s.publishes = published
	if published {
		route = mesh.Topic[int]{Type: charged.Type, AggregateType: "order"}.Subscriber("billing", mesh.FromOldest)
	}
	m, _ := s.shop.Handle(mesh.Handle(route, func(context.Context, mesh.Delivery[int]) error {
		runs.Add("billing")
		return nil
	}))
	requireNoError(s.t, engine.Of(m).WaitStarted(s.t.Context()))
}

func TestTapGetsEventsAfterAResetWhoseRepairWasInterrupted(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Handle(fixture.PlainHandler("orders"), mesh.Tap("audit", s.On("orders")))
	_, stop := env.Relay(outbox.RelayConfig{})
	writeOrders(env, "before", 50)
	env.AwaitCount(outbox.StatusDispatched, 100)
	meshtest.Await(t, "the tap's place to be stored", func() bool {
		return scan[bool](t, env, `select place >= 100 and relay_low > 100 from mesh.tap, mesh.meta`)
	})
	stop()
	exec(t, env, `truncate mesh.outbox restart identity;
		create sequence refusals;
		create function refuse() returns trigger language plpgsql as $$ begin perform nextval('refusals'); raise 'not now'; end $$;
		create trigger refuse before update on mesh.tap for each row when (new.place = 0) execute function refuse()`)
	writeOrders(env, "after", 20)
	_, stop = env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to set the tap back in vain", func() bool { return scan[bool](t, env, `select is_called from refusals`) })
	stop()
	exec(t, env, `drop trigger refuse on mesh.tap`)
	env.Relay(outbox.RelayConfig{})
	awaitAudited(t, env, outbox.StatusDispatched, 20)
}

func TestRepairOfATapNamesItsPurgedCopies(t *testing.T) {
	for _, published := range []bool{false, true} {
		t.Run(fmt.Sprint("published=", published), func(t *testing.T) {
			withTwoServices(t, func(s *twoServices) {
				s.shop.Relay(outbox.RelayConfig{Retention: time.Minute})
				s.ownSource(published, new(fixture.Runs))
				s.loseTapped(s.tap())
				for s.shop.Count(outbox.StatusDispatched) > 0 {
					time.Sleep(10 * time.Second)
				}
				s.recover(repair.Options{})
				s.expectNotRepaired(s.awaitEnd(), "purged")
			})
		})
	}
}

func TestRepairRepeatsALostRenameOfATap(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		tap := s.tap()
		stop := s.start(tap)
		s.handleTapped(2)
		s.backUp()
		stop()
		requireNoError(s.t, engine.Of(s.billing.NewMesh()).Registry.RenameSubscription(s.t.Context(), "audit", "review", true))
		_, err := operator.DefaultSchema.RenameInbox(s.t.Context(), s.billing.Pool, "audit", "review")
		requireNoError(s.t, err)
		tap.Name = "review"
		stop = s.start(tap)
		s.handleTapped(1)
		stop()
		s.restore()
		s.recover(repair.Options{})
		s.start(tap)
		s.awaitEnd()
		s.expectTappedEntries(1, 2, 3)
	})
}

func TestRefillOfATapEndsItsAlarm(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		backedUp := s.loseTapped(s.tap())
		s.start(s.tap())
		s.expectAlarm(true)
		_, err := s.shopOperator().Refill(s.t.Context(), "audit", "billing", backedUp, time.Now(), operator.RefillOptions{})
		requireNoError(s.t, err)
		s.expectTappedEntries(1, 2, 3, 4, 5)
		s.expectAlarm(false)
	})
}

func TestRefillGivesATapEarlierEventsAndAddedTypes(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := fixture.WithEffects(t)
		env.Relay(outbox.RelayConfig{})
		m, _ := env.Handle(fixture.PlainHandler("orders"))
		write := func(eventType string) []string {
			e := meshtest.Event("orders")
			e.Type = eventType
			id := env.AwaitStatus(env.Write(e)[0].Row.ID, outbox.StatusDispatched).ID
			time.Sleep(10 * time.Second)
			return []string{id}
		}
		start := func(types ...string) (stop func()) {
			var subs []mesh.Subscription
			for _, eventType := range types {
				tap := effectTap(env, eventType)
				tap.Start.New = true
				subs = append(subs, tap)
			}
			_, stop = env.Handle(subs...)
			time.Sleep(10 * time.Second)
			return stop
		}
		from := time.Now()
		early := write("order.created")
		stop := start("order.created")
		handled, added, foreign := write("order.created"), write("order.paid"), write("order.viewed")
		to := time.Now()
		later := write("order.paid")
		stop()
		start("order.created", "order.paid")
		expectEffects(t, env, handled, 1)
		expectEffects(t, env, slices.Concat(early, added, later), 0)

		refill := func(opts operator.RefillOptions, want operator.Refilled, effects int) {
			t.Helper()
			done, err := fixture.Operator(env, m).Refill(t.Context(), "audit", "orders", from, to, opts)
			if err != nil || done != want {
				t.Errorf("%+v, want %+v: %v", done, want, err)
			}
			time.Sleep(10 * time.Second)
			expectEffects(t, env, slices.Concat(early, handled, added), effects)
			expectEffects(t, env, slices.Concat(foreign, later), 0)
			awaitAudited(t, env, outbox.StatusDispatched, 3)
		}
		refill(operator.RefillOptions{CountIgnored: true}, operator.Refilled{Published: 3, Noted: 1}, 1)
		// Two of the copies are now younger than the span.
		refill(operator.RefillOptions{ForgetNotes: true}, operator.Refilled{Published: 3, Forgotten: 3}, 2)
	})
}

//go:build full

package relay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A shop is a mesh on fake time, whose subscription billing does 200 events a second.
type shop struct {
	*meshtest.Env
	t         *testing.T
	publishes bool
	written   int
	taps      int // each has a row for each event

	mu      sync.Mutex
	order   []int
	started map[int]time.Time
}

var placed = mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}

func inShop(t *testing.T, test func(*shop)) {
	t.Parallel()
	faketime.Run(t, migrated, func(t *testing.T) { test(&shop{Env: meshtest.New(t), t: t, started: map[int]time.Time{}}) })
}

func (s *shop) billing() mesh.Subscription {
	route := placed.For("billing")
	if s.publishes {
		route = placed.Subscriber("billing", mesh.FromOldest)
	}
	sub := mesh.Handle(route, func(_ context.Context, d mesh.Delivery[int]) error {
		s.note(d.Data)
		time.Sleep(80 * time.Millisecond)
		return nil
	})
	sub.FairBy = "tenant"
	return sub
}

func (s *shop) note(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.order = append(s.order, n)
	s.started[n] = time.Now()
}

func (s *shop) handled() []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.order)
}

func (s *shop) start(sub mesh.Subscription) (m *mesh.Mesh, stop func()) {
	m, stop = s.Handle(sub)
	s.must(engine.Of(m).WaitStarted(s.Context()))
	return m, stop
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// write commits events of a tenant, and returns the last one's number. Without an aggregate, each has its own.
func (s *shop) write(tenant, aggregate string, n int) (last int) {
	var events []mesh.Event
	for range n {
		s.written++
		e := placed.New(fmt.Sprint(s.written), s.written)
		if aggregate != "" {
			e.AggregateID = aggregate
		}
		e.Headers = map[string]string{"tenant": tenant}
		if !s.publishes {
			e.Consumer = "billing"
		}
		events = append(events, e)
	}
	write := outbox.New(nil).Write
	if s.publishes {
		write = outbox.New(nil).Publish
	}
	s.must(pgx.BeginFunc(s.Context(), s.Pool, func(tx pgx.Tx) error {
		_, err := write(s.Context(), tx, events...)
		return err
	}))
	return s.written
}

func (s *shop) expectQuietTenantToPass() {
	s.t.Helper()
	quiet, written := s.write("quiet", "", 1), time.Now()
	time.Sleep(1500 * time.Millisecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := s.started[quiet]; at.IsZero() {
		s.t.Errorf("the quiet tenant's event has waited for %s", time.Since(written))
	}
}

func (s *shop) expectAllHandledOnce() {
	s.t.Helper()
	s.AwaitCount(outbox.StatusDispatched, s.written*(1+s.taps))
	meshtest.Await(s.t, "all runs", func() bool { return len(s.handled()) >= s.written })
	got := s.handled()
	if distinct := len(slices.Compact(slices.Sorted(slices.Values(got)))); len(got) != s.written || distinct != s.written {
		s.t.Errorf("%d runs of %d events, want %d of each", len(got), distinct, s.written)
	}
}

// warnings returns what doctor says about the outbox and the subscriptions.
func (s *shop) warnings() (list []string) {
	for _, f := range doctor.Run(s.Context(), doctor.Config{Pool: s.Pool.Config(), Conn: s.NC}).Findings {
		if f.Level != doctor.OK && (strings.HasPrefix(f.Check, "outbox.") || strings.HasPrefix(f.Check, "subscription")) {
			list = append(list, f.Check+": "+f.Found)
		}
	}
	return list
}

func TestQuietTenantPassesAFloodWhichKeepsItsRate(t *testing.T) {
	sixteenForTheFlood := func(s *shop) mesh.Subscription {
		sub := s.billing()
		sub.Concurrency = 18 // an eighth is kept for quiet tenants
		return sub
	}
	for name, change := range map[string]func(*shop) mesh.Subscription{
		"written": sixteenForTheFlood,
		"published": func(s *shop) mesh.Subscription {
			s.publishes = true
			s.Tuning.MaxUnsettled = 600
			return sixteenForTheFlood(s)
		},
		"webhooks without an owner": func(s *shop) mesh.Subscription {
			sub := s.billing()
			sub.FairBy = ""
			s.taps = 1
			return asRouter(sub)
		},
		"many handlers wait for a limit": func(s *shop) mesh.Subscription {
			sub := s.billing()
			sub.Concurrency = 1000
			sub.Limit = mesh.Limit{Rate: 200}
			return sub
		},
		"batches": func(s *shop) mesh.Subscription {
			sub := mesh.HandleBatch(placed.For("billing"), func(_ context.Context, b mesh.Batch[int]) error {
				for _, d := range b {
					s.note(d.Data)
				}
				time.Sleep(250 * time.Millisecond)
				return nil
			})
			sub.FairBy = "tenant"
			sub.Concurrency = 2
			sub.BatchSize = 25
			return sub
		},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.start(change(s))
				s.Relay(outbox.RelayConfig{})
				s.write("busy", "", 2000)
				time.Sleep(2 * time.Second)
				before, began := len(s.handled()), time.Now()
				s.expectQuietTenantToPass()
				s.expectQuietTenantToPass()
				if rate := float64(len(s.handled())-before) / time.Since(began).Seconds(); rate < 190 {
					s.t.Errorf("the flood has %.0f events a second, want 200", rate)
				}
				s.expectAllHandledOnce()
			})
		})
	}
}

// An ordered process takes all events of a slow aggregate, which then count against MaxLag.
func TestFloodOfOneAggregateKeepsItsOrderAndLeavesRoom(t *testing.T) {
	inShop(t, func(s *shop) {
		sub := s.billing()
		s.start(sub)
		_, stop := s.Relay(outbox.RelayConfig{MaxLag: 200})
		s.write("busy", "one", 400)
		last := s.write("another", "one", 1)
		time.Sleep(2 * time.Second)
		s.expectQuietTenantToPass()
		stop()
		s.Relay(outbox.RelayConfig{MaxLag: 200})
		s.expectAllHandledOnce()
		if got := slices.DeleteFunc(s.handled(), func(n int) bool { return n > last }); !slices.IsSorted(got) {
			s.t.Errorf("the aggregate's events ran in the order %v", got)
		}
	})
}

func TestPastItsBoundAFloodGoesInPlainOrderAndDoctorSaysSo(t *testing.T) {
	meshtest.Jobs(t)
	inShop(t, func(s *shop) {
		s.Tuning.MaxFairEvents = 100
		_, stop := s.start(s.billing())
		stop()
		s.Relay(outbox.RelayConfig{})
		s.write("busy", "", 500)
		quiet := s.write("quiet", "", 1)
		time.Sleep(3 * time.Second)
		if got := s.warnings(); !slices.ContainsFunc(got, func(w string) bool { return strings.HasPrefix(w, "subscription.fair: 100 events") }) {
			s.t.Errorf("doctor says %q", got)
		}
		s.start(s.billing())
		s.expectAllHandledOnce()
		if place := slices.Index(s.handled(), quiet); place < 350 {
			s.t.Errorf("the event beyond the bound has place %d", place)
		}
		time.Sleep(3 * time.Second)
		if got := s.warnings(); len(got) > 0 {
			s.t.Errorf("after the flood, doctor says %q", got)
		}
	})
}

func TestEventsThatWaitForTheirTurnAreCountedAndNotCalledStuck(t *testing.T) {
	inShop(t, func(s *shop) {
		sub := s.billing()
		sub.Limit = mesh.Limit{Rate: 10}
		m, _ := s.start(sub)
		s.Relay(outbox.RelayConfig{})
		s.write("busy", "", 900)
		s.write("less", "", 400)
		time.Sleep(51 * time.Second) // between two of the relay's reports, so that it races with neither

		state, err := engine.Of(m).Registry.Subscription(s.Context(), "billing")
		s.must(err)
		health := subhealth.Read(s.Context(), subhealth.Sources{Mesh: m}, []meshtype.SubscriptionState{state}).Of(&state)
		if left := s.written - len(s.handled()); health.State != subhealth.Healthy || health.Waiting < left || health.Waiting > left+25 || time.Since(health.OldestAt) < 49*time.Second {
			s.t.Errorf("%d events are left, and the health is %+v", left, health)
		}
		if got := state.Durable.FairQueue.Tenants; len(got) != 2 || got[0].Tenant != "busy" || got[0].Events < 600 || got[1].Tenant != "less" {
			s.t.Errorf("the tenants are %v", got)
		}
		if got := s.warnings(); len(got) > 0 {
			s.t.Errorf("doctor says %q", got)
		}
		backlog, err := operator.DefaultSchema.Backlog(s.Context(), s.Pool)
		if err != nil || backlog.OldestUnpublished() > 0 {
			s.t.Errorf("events have waited for the relay for %s (%v)", backlog.OldestUnpublished(), err)
		}

		var id string
		s.must(s.Pool.QueryRow(s.Context(), `select id::text from mesh.outbox where seq = 900`).Scan(&id))
		waiting, cancel := context.WithTimeout(s.Context(), time.Second)
		defer cancel()
		if got, _ := outbox.New(s.Pool).Wait(waiting, id, ""); got.State != outbox.Waiting {
			s.t.Errorf("Wait says %s", got.State)
		}

		_, err = s.Pool.Exec(s.Context(), `update mesh.outbox set status = 'skipped', tracked_status = 'skipped', settled_at = now()
			where status = 'pending' and headers ->> 'tenant' = 'busy'`)
		s.must(err)
		time.Sleep(5 * time.Second)
		state, err = engine.Of(m).Registry.Subscription(s.Context(), "billing")
		s.must(err)
		if got := state.Durable.FairQueue.Tenants; len(got) != 1 || got[0].Tenant != "less" {
			s.t.Errorf("after a skip, the tenants are %v", got)
		}
	})
}

func TestDeployTurnsFairnessOnAndOff(t *testing.T) {
	inShop(t, func(s *shop) {
		s.Tuning.ListInterval = time.Second
		plain := s.billing()
		plain.FairBy = ""
		_, stop := s.start(plain)
		s.Relay(outbox.RelayConfig{})
		stop()
		_, stop = s.start(s.billing())
		time.Sleep(3 * time.Second)
		s.write("busy", "", 1500)
		s.expectQuietTenantToPass()
		stop()
		m, _ := s.start(plain)
		time.Sleep(3 * time.Second)
		state, err := engine.Of(m).Registry.Subscription(s.Context(), "billing")
		if err != nil || state.Durable.FairBy != "" || state.Durable.Pending < 200 {
			s.t.Errorf("the durable is %+v (%v)", state.Durable, err)
		}
		s.expectAllHandledOnce()
	})
}

func TestDoctorNamesAFloodThatWasSentInPlainOrder(t *testing.T) {
	inShop(t, func(s *shop) {
		sub := s.billing()
		sub.Limit = mesh.Limit{Rate: 10}
		sub.FairBy = ""
		_, stop := s.start(sub)
		s.Relay(outbox.RelayConfig{})
		s.write("busy", "", 900)
		time.Sleep(15 * time.Second)
		stop()
		sub.FairBy = "tenant"
		s.start(sub)
		if got := s.warnings(); len(got) != 1 || !strings.HasSuffix(got[0], "in plain order") {
			s.t.Errorf("doctor says %q", got)
		}
	})
}

func TestProcessThatBindsAgainDoesNotBringFairByBack(t *testing.T) {
	inShop(t, func(s *shop) {
		old, _ := s.start(s.billing())
		plain := s.billing()
		plain.FairBy = ""
		_, stop := s.start(plain)
		stop()
		s.must(engine.Of(old).Registry.SetSubscription(s.Context(), "billing", mesh.Settings{Ordered: new(true)}, 30*time.Second))
		time.Sleep(10 * time.Second)
		state, err := engine.Of(old).Registry.Subscription(s.Context(), "billing")
		if err != nil || state.Durable.FairBy != "" {
			s.t.Errorf("the durable is %+v (%v)", state.Durable, err)
		}
	})
}

func asRouter(sub mesh.Subscription) mesh.Subscription {
	sub = mesh.Tap(hookstream.RouterTap, sub)
	sub.Name = hookstream.RouterOf("billing")
	return sub
}

func TestFairOwnerSetsThePaceOfNoListener(t *testing.T) {
	inShop(t, func(s *shop) {
		_, stop := s.start(s.billing())
		stop()
		listener := mesh.Handle(placed.For("billing"), func(context.Context, mesh.Delivery[int]) error { return nil })
		s.start(mesh.Tap("audit", listener))
		s.start(asRouter(listener))
		s.Relay(outbox.RelayConfig{})
		s.write("busy", "", 500)
		s.AwaitCount(outbox.StatusDispatched, 2*s.written)
		if n := len(s.handled()); n > 0 {
			s.t.Errorf("the absent owner has handled %d events", n)
		}
	})
}

func TestBadFairByIsRefused(t *testing.T) {
	inShop(t, func(s *shop) {
		spaced := s.billing()
		spaced.FairBy = "my tenant"
		m := s.NewMesh()
		m.Handle(spaced)
		if err, ok := errors.AsType[*mesh.FieldError](engine.Of(m).Run(s.Context())); !ok || err.Field != "fairBy" {
			s.t.Errorf("got %v", err)
		}
	})
}

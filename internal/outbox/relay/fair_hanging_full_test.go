//go:build full

package relay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const (
	gatewayTimeout = 3 * time.Second
	gatewayCall    = 200 * time.Millisecond
)

// A gateway hangs for the tenants whose names begin with "hanging", until it is mended.
type gateway struct {
	*shop
	mended        atomic.Bool
	running, most atomic.Int64

	timeoutsMu sync.Mutex
	timeouts   []string // their tenants
}

func (g *gateway) call(ctx context.Context, d mesh.Delivery[int]) error {
	running := g.running.Add(1)
	defer g.running.Add(-1)
	for most := g.most.Load(); running > most && !g.most.CompareAndSwap(most, running); most = g.most.Load() {
	}
	if strings.HasPrefix(d.Headers["tenant"], "hanging") && !g.mended.Load() {
		<-ctx.Done()
		g.timeoutsMu.Lock()
		defer g.timeoutsMu.Unlock()
		g.timeouts = append(g.timeouts, d.Headers["tenant"])
		return ctx.Err()
	}
	g.note(d.Data)
	time.Sleep(gatewayCall)
	return nil
}

func (g *gateway) hasTimedOutTwice(tenant string) bool {
	g.timeoutsMu.Lock()
	defer g.timeoutsMu.Unlock()
	first := slices.Index(g.timeouts, tenant)
	return slices.Contains(g.timeouts[first+1:], tenant)
}

func (g *gateway) serve(sub mesh.Subscription) *mesh.Mesh {
	sub.FairBy = "tenant"
	sub.Concurrency = 16
	sub.Timeout = gatewayTimeout
	sub.RetryFor = time.Hour
	sub.Backoff = mesh.Backoff{Base: time.Second, Cap: 2 * time.Second}
	m, _ := g.start(sub)
	g.Relay(outbox.RelayConfig{})
	time.Sleep(5 * time.Second) // an ordered subscription pulls all that it gets until it has taken over
	return m
}

func (s *shop) poolOf(size int32) *pgxpool.Pool {
	cfg := s.Pool.Config()
	cfg.MaxConns = size
	pool, err := pgxpool.NewWithConfig(s.Context(), cfg)
	s.must(err)
	s.t.Cleanup(pool.Close)
	return pool
}

// slotsInUse returns how many slots the calls that do not hang use in some seconds, on average.
func (g *gateway) slotsInUse(seconds time.Duration) float64 {
	before := len(g.handled())
	time.Sleep(seconds)
	return float64(len(g.handled())-before) * gatewayCall.Seconds() / seconds.Seconds()
}

func TestHangingTenantsLeaveTheOthersTheirShare(t *testing.T) {
	for name, c := range map[string]struct {
		hanging int
		pool    int32
		ordered bool
		usable  float64
	}{
		"one":                   {hanging: 1, usable: 14},
		"five, ordered":         {hanging: 5, ordered: true, usable: 14},
		"five, on a small pool": {hanging: 5, pool: 8, usable: 6},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				g := &gateway{shop: s}
				sub := mesh.Handle(placed.For("billing"), g.call)
				if c.pool > 0 {
					sub = outbox.Handle(outbox.New(s.poolOf(c.pool)), placed.For("billing"), func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[int]) error {
						return g.call(ctx, d)
					})
				}
				sub.Unordered = !c.ordered
				m := g.serve(sub)
				for n := range c.hanging {
					s.write(fmt.Sprint("hanging", n), "", 250/c.hanging)
				}
				s.write("busy", "", 500)
				time.Sleep(2*gatewayTimeout + time.Second)
				if c.pool > 0 { // fewer slots need longer for two failures of each tenant
					for n := range c.hanging {
						meshtest.Await(s.t, "two failures", func() bool { return g.hasTimedOutTwice(fmt.Sprint("hanging", n)) })
					}
					time.Sleep(gatewayTimeout) // for the calls that began before
				}
				if used := g.slotsInUse(gatewayTimeout); used < c.usable/3 {
					s.t.Errorf("the busy tenant has %.1f of %.0f slots, want a third", used, c.usable)
				}
				quiet := s.write("quiet", "", 1)
				time.Sleep(2 * time.Second)
				if !slices.Contains(s.handled(), quiet) {
					s.t.Error("a quiet tenant's event has waited for 2 s")
				}

				state, err := engine.Of(m).Registry.Subscription(s.Context(), "billing")
				s.must(err)
				if unacked := state.Durable.AckPending; !c.ordered && unacked > (c.hanging+1)*40 {
					s.t.Errorf("the process holds %d messages: the relay still sends those of the hanging tenants", unacked)
				}
				var details client.Subscription
				details.Name = "billing"
				meshtest.Await(s.t, "the tenants that hold slots", func() bool {
					processes, err := upkeep.Processes(s.Context(), m)
					s.must(err)
					s.must(subview.Sources{Mesh: m}.AddDetails(s.Context(), &details, &state, nil, processes))
					return len(details.SlotHolders) > 0
				})
				if first := details.SlotHolders[0]; !strings.HasPrefix(first.Tenant, "hanging") {
					s.t.Errorf("the slots are held by %+v", details.SlotHolders)
				}

				g.mended.Store(true)
				time.Sleep(gatewayTimeout + time.Second)
				s.write("hanging0", "", 200)
				time.Sleep(time.Second)
				if used := g.slotsInUse(time.Second); used < c.usable*0.8 {
					s.t.Errorf("after the recovery, %.1f of %.0f slots are in use", used, c.usable)
				}
				s.expectAllHandledOnce()
			})
		})
	}
}

func TestSlotsAreKeptFromALoneTenant(t *testing.T) {
	inShop(t, func(s *shop) {
		g := &gateway{shop: s}
		g.serve(mesh.Handle(placed.For("billing"), g.call))
		s.write("hanging", "", 450)
		expectMost := func(when string, want int64) {
			g.most.Store(0)
			time.Sleep(gatewayTimeout + time.Second/2)
			if got := g.most.Load(); got != want {
				s.t.Errorf("%s, the tenant has had %d slots, want %d", when, got, want)
			}
		}
		expectMost("at first", 14)
		time.Sleep(gatewayTimeout)
		expectMost("while it fails", 8)
		g.mended.Store(true)
		time.Sleep(gatewayTimeout)
		expectMost("after its recovery", 14)
		s.expectAllHandledOnce()
	})
}

func TestSlowPollsThatPostponeCountAsFailures(t *testing.T) {
	inShop(t, func(s *shop) {
		g := &gateway{shop: s}
		g.serve(mesh.Handle(placed.For("billing"), func(ctx context.Context, d mesh.Delivery[int]) error {
			poll, cancel := context.WithTimeout(ctx, 1200*time.Millisecond)
			defer cancel()
			return mesh.Postpone(time.Hour, g.call(poll, d))
		}))
		s.write("hanging0", "", 60)
		s.write("hanging1", "", 60)
		time.Sleep(4 * time.Second)
		g.most.Store(0)
		time.Sleep(2 * time.Second)
		if got := g.most.Load(); got != 8 {
			s.t.Errorf("the polls have had %d slots, want 8", got)
		}
	})
}

// The relay bounds a tenant's messages in all processes together, so a process that hangs must not collect them.
func TestProcessThatHangsLeavesATenantsEventsToTheOthers(t *testing.T) {
	inShop(t, func(s *shop) {
		g := &gateway{shop: s}
		s.Mesh.DrainTimeout = time.Second
		broken := mesh.Handle(placed.For("billing"), func(ctx context.Context, _ mesh.Delivery[int]) error {
			<-ctx.Done()
			return ctx.Err()
		})
		broken.FairBy = "tenant"
		s.start(broken)
		g.serve(mesh.Handle(placed.For("billing"), g.call))
		s.write("busy", "", 800)
		time.Sleep(6 * time.Second)
		if used := g.slotsInUse(3 * time.Second); used < 12 {
			s.t.Errorf("the healthy process uses %.1f of its 14 slots", used)
		}
	})
}

// It ends before AckWait has passed. Processes then hand back their waiting messages, which is a known fault.
func TestQuietTenantPassesTenantsThatHangInEveryProcess(t *testing.T) {
	inShop(t, func(s *shop) {
		g := &gateway{shop: s}
		s.Mesh.DrainTimeout = time.Second
		second := mesh.Handle(placed.For("billing"), g.call)
		second.AckWait = 30 * time.Second
		first := second
		second.FairBy = "tenant"
		second.Timeout = gatewayTimeout
		s.start(second)
		g.serve(first)
		for n := range 3 {
			s.write(fmt.Sprint("hanging", n), "", 150)
		}
		time.Sleep(4 * gatewayTimeout)
		s.expectQuietTenantToPass()
		s.write("busy", "", 500)
		time.Sleep(2 * time.Second)
		if used := g.slotsInUse(2 * time.Second); used < 6 {
			s.t.Errorf("the busy tenant has %.1f slots, want at least those that one process has left", used)
		}
	})
}

// The process holds the whole backlog, which NATS cannot tell from the followers of the retrying event.
func TestOrderedBacklogOfASlowTenantIsCalledBehind(t *testing.T) {
	inShop(t, func(s *shop) {
		s.Mesh.Defaults = mesh.Defaults{Tenant: "tenant"}
		s.Mesh.DrainTimeout = time.Second
		sub := mesh.Handle(placed.For("billing"), func(_ context.Context, d mesh.Delivery[int]) error {
			if d.Headers["tenant"] == "broken" {
				return mesh.RetryAfter(time.Hour, errors.New("not now"))
			}
			time.Sleep(20 * time.Second)
			return nil
		})
		sub.Concurrency = 2
		s.start(sub)
		s.Relay(outbox.RelayConfig{})
		s.write("broken", "", 1)
		s.write("slow", "", 60)
		time.Sleep(330 * time.Second)
		s.write("slow", "", 1)
		time.Sleep(2 * time.Second)
		if warnings := s.warnings(); !slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, "is behind") }) {
			s.t.Errorf("doctor says %q", warnings)
		}
	})
}

// With so many hanging tenants the process cannot reach the others, and idle slots would only make them wait longer.
func TestSlotsAreNotKeptIdleOnceTheSurplusIsFull(t *testing.T) {
	inShop(t, func(s *shop) {
		g := &gateway{shop: s}
		s.Mesh.DrainTimeout = time.Second
		sub := mesh.Handle(placed.For("billing"), g.call)
		m := g.serve(sub)
		for n := range 3 {
			events := make([]mesh.Event, 30)
			for i := range events {
				events[i] = placed.New(fmt.Sprint(n, "-", i), i)
				events[i].Consumer = "billing"
				events[i].Headers = map[string]string{"tenant": fmt.Sprint("hanging", n)}
				events[i].Payload = append(events[i].Payload, strings.Repeat(" ", 500_000)...)
			}
			s.Write(events...)
		}
		time.Sleep(5 * gatewayTimeout)
		g.most.Store(0)
		time.Sleep(gatewayTimeout + time.Second)
		state, err := engine.Of(m).Registry.Subscription(s.Context(), "billing")
		s.must(err)
		if most, held := g.most.Load(), state.Durable.AckPending; most != 16 || held > 16+3*16+2 {
			s.t.Errorf("%d calls run and the process holds %d messages, want 16 and one step of surplus", most, held)
		}
	})
}

// A skipped event has no outcome, so the relay must find out by itself that the tenant has room again.
func TestTenantGoesOnAfterItsUnackedEventsWereSkipped(t *testing.T) {
	inShop(t, func(s *shop) {
		g := &gateway{shop: s}
		m := g.serve(mesh.Handle(placed.For("billing"), g.call))
		s.write("hanging", "", 150)
		time.Sleep(3 * time.Second)
		rows, _ := s.Pool.Query(s.Context(), `select id::text from mesh.outbox`)
		ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
		s.must(err)
		for _, id := range ids {
			_, err := operator.Operator{DB: s.Pool, Mesh: m}.Skip(s.Context(), id, operator.Action{Reason: "a bad import"})
			s.must(err)
		}
		g.mended.Store(true)
		s.write("hanging", "", 100)
		time.Sleep(15 * time.Second)
		if used := len(g.handled()); used != 100 {
			s.t.Errorf("%d of 100 later events were handled", used)
		}
	})
}

//go:build full

package relay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// In each subscription, the calls of the tenant "slow" take 15 s. Those of the subscription "successes" succeed.
func TestQuietTenantWaitsNoLongerBehindRetriesThanBehindSuccesses(t *testing.T) {
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) { s.compareRetriesWithSuccesses(ordered) })
		})
	}
}

func (s *shop) compareRetriesWithSuccesses(ordered bool) {
	const call = 15 * time.Second
	errDown := errors.New("the tenant's server does not answer")
	results := map[string]error{"successes": nil, "failures": errDown, "postponements": mesh.Postpone(time.Second, errDown)}
	longest := map[string]time.Duration{}
	var mended atomic.Bool
	write := func(consumer, tenant string, n int) {
		events := make([]mesh.Event, n)
		for i := range events {
			s.written++
			events[i] = placed.New(fmt.Sprint(s.written), s.written)
			events[i].Consumer = consumer
			events[i].Headers = map[string]string{"tenant": tenant}
		}
		s.Write(events...)
	}
	for consumer, result := range results {
		sub := mesh.Handle(placed.For(consumer), func(_ context.Context, d mesh.Delivery[int]) error {
			if d.Headers["tenant"] == "slow" && !mended.Load() {
				time.Sleep(call)
				return result
			}
			if d.Headers["tenant"] == "quiet" {
				s.mu.Lock()
				defer s.mu.Unlock()
				longest[consumer] = max(longest[consumer], time.Since(d.Time))
			}
			return nil
		})
		sub.FairBy = "tenant"
		sub.Unordered = !ordered
		s.start(sub)
	}
	s.Relay(outbox.RelayConfig{})
	time.Sleep(5 * time.Second)     // an ordered subscription pulls all that it gets until it has taken over
	write("successes", "slow", 300) // as many calls as the others make
	write("failures", "slow", 100)
	write("postponements", "slow", 100)
	for range 6 {
		time.Sleep(25 * time.Second)
		for consumer := range results {
			write(consumer, "quiet", 1)
		}
	}
	time.Sleep(time.Minute)
	mended.Store(true)
	time.Sleep(30 * time.Second)
	s.AwaitCount(outbox.StatusDispatched, s.written)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Logf("the longest waits: %v", longest)
	// Behind successes the wait varies from run to run, up to the four rounds of calls that the manual states.
	limit := max(longest["successes"], 4*call) + time.Second
	for consumer, wait := range longest {
		if wait > limit {
			s.t.Errorf("the quiet tenant has waited for %s behind %s, and for %s behind successes", wait, consumer, longest["successes"])
		}
	}
	if wait := longest["postponements"]; ordered && wait > 2*call { // the process pulls past a tenant whose retries wait
		s.t.Errorf("the quiet tenant has waited for %s behind ordered postponements, want at most two calls", wait)
	}
	var failures, logged int
	const count = `select sum(retry_count), (select count(*) from mesh.outbox_attempt where error_code <> '') from mesh.outbox`
	s.must(s.Pool.QueryRow(s.Context(), count).Scan(&failures, &logged))
	if failures <= 100 || logged != failures {
		s.t.Errorf("the rows count %d failures, and the delivery log has %d; want the same, over 100", failures, logged)
	}
}

// The failing tenants' events come slowly, so they never look like a flood.
func TestTenantsInALongOutageLeaveRoomForTheOthers(t *testing.T) {
	inShop(t, func(s *shop) {
		const maxLag = 120
		s.publishes = true
		s.Tuning.MaxParked = maxLag
		var mended atomic.Bool
		sub := mesh.Handle(placed.Subscriber("billing", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[int]) error {
			if d.Headers["tenant"] != "quiet" && !mended.Load() {
				return errors.New("the tenant's server is down")
			}
			s.note(d.Data)
			return nil
		})
		sub.FairBy = "tenant"
		sub.RetryFor = time.Hour
		sub.Backoff = mesh.Backoff{Base: time.Second, Cap: 5 * time.Second}
		s.start(sub)
		for range 2 { // the second relay has sent none of the unacked events
			_, stop := s.Relay(outbox.RelayConfig{MaxLag: maxLag})
			for range 40 {
				for _, tenant := range []string{"a", "b", "c"} {
					s.write(tenant, tenant, 1)
				}
				time.Sleep(250 * time.Millisecond)
			}
			s.expectQuietTenantToPass()
			stop()
		}
		s.Relay(outbox.RelayConfig{MaxLag: maxLag})
		mended.Store(true)
		s.expectAllHandledOnce()
	})
}

func TestHealthyTenantGoesOnAfterASharedOutageHasFilledTheLag(t *testing.T) {
	inShop(t, func(s *shop) {
		var allDown, mended atomic.Bool
		sub := mesh.Handle(placed.For("billing"), func(_ context.Context, d mesh.Delivery[int]) error {
			if allDown.Load() || d.Headers["tenant"] == "down" && !mended.Load() {
				return errors.New("the server is down")
			}
			s.note(d.Data)
			return nil
		})
		sub.FairBy = "tenant"
		sub.RetryFor = time.Hour
		sub.Backoff = mesh.Backoff{Base: time.Second, Cap: 3 * time.Second}
		s.start(sub)
		s.Relay(outbox.RelayConfig{MaxLag: 60})
		for range 40 {
			s.write("down", "down", 1)
			time.Sleep(200 * time.Millisecond)
		}
		allDown.Store(true)
		for i := range 40 {
			s.write(fmt.Sprint("tenant-", i), "", 1)
		}
		time.Sleep(5 * time.Second)
		allDown.Store(false)
		time.Sleep(10 * time.Second)
		s.expectQuietTenantToPass()
		mended.Store(true)
		s.expectAllHandledOnce()
	})
}

func TestHangingRetriesLeaveHalfOfALimitToOtherTenants(t *testing.T) {
	inShop(t, func(s *shop) {
		var mended atomic.Bool
		sub := mesh.Handle(placed.For("billing"), func(ctx context.Context, d mesh.Delivery[int]) error {
			if d.Headers["tenant"] == "hanging" && !mended.Load() {
				<-ctx.Done()
				return ctx.Err()
			}
			s.note(d.Data)
			return nil
		})
		sub.FairBy = "tenant"
		sub.Limit = mesh.Limit{Concurrency: 4}
		sub.Timeout = 5 * time.Second
		sub.RetryFor = time.Hour
		sub.Backoff = mesh.Backoff{Base: time.Second, Cap: 2 * time.Second}
		s.start(sub)
		s.Relay(outbox.RelayConfig{})
		s.write("hanging", "", 12)
		time.Sleep(45 * time.Second) // only retries are left
		for range 4 {
			s.expectQuietTenantToPass()
		}
		mended.Store(true)
		s.expectAllHandledOnce()
	})
}

func TestEventsHeldBehindAHeadInProgressNeedNoOperator(t *testing.T) {
	inShop(t, func(s *shop) {
		s.write("acme", "one", 2)
		held := func(head string) bool {
			_, err := s.Pool.Exec(s.Context(), `update mesh.outbox set tracked_status = 'held' where seq = 2; update mesh.outbox set `+head+` where seq = 1`)
			s.must(err)
			return slices.ContainsFunc(s.warnings(), func(w string) bool { return strings.HasPrefix(w, "outbox.held") })
		}
		if held(`status = 'dispatching', tracked_status = 'dispatching'`) {
			s.t.Error("doctor asks for the replay of an event in flight")
		}
		if !held(`status = 'failed', tracked_status = 'failed', error_code = 'handler_error', error_message = ''`) {
			s.t.Error("doctor does not name the events behind an exhausted one")
		}
	})
}

//go:build full

package handlers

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

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var errPartnerDown = errors.New("the partner answers 503")

// A partner is a dependency that is down until it is told otherwise.
type partner struct {
	up atomic.Bool

	mu    sync.Mutex
	taken map[string][]int // by subscription
}

func (p *partner) call(d mesh.Delivery[int]) error {
	if !p.up.Load() && d.Attempt >= d.MaxAttempts {
		return mesh.Permanent(errors.New("the handler was told that this is its last attempt"))
	}
	if !p.up.Load() {
		return errPartnerDown
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken[d.Subscription] = append(p.taken[d.Subscription], d.Data)
	return nil
}

// subscriptions returns a handler of each kind.
func (p *partner) subscriptions(env *meshtest.Env) []mesh.Subscription {
	route := func(consumer string) mesh.Route[int] { return mesh.Route[int]{Consumer: consumer, Type: mesh.AnyType} }
	plain := func(consumer string) mesh.Subscription {
		return mesh.Handle(route(consumer), func(_ context.Context, d mesh.Delivery[int]) error { return p.call(d) })
	}
	ordered, fair := plain("ordered"), plain("fair")
	fair.FairBy = "tenant"
	subs := []mesh.Subscription{
		ordered, plain("plain"), fair,
		outbox.Handle(outbox.New(env.Pool), route("transactional"), func(_ context.Context, _ pgx.Tx, d mesh.Delivery[int]) error { return p.call(d) }),
		mesh.HandleBatch(route("batch"), func(_ context.Context, b mesh.Batch[int]) error {
			for _, d := range b {
				d.Fail(p.call(d.Delivery))
			}
			return nil
		}),
	}
	for i := range subs {
		subs[i].Unordered = i > 0
	}
	return subs
}

func healthByName(t *testing.T, env *meshtest.Env, m *mesh.Mesh) map[string]subhealth.Health {
	t.Helper()
	subs, err := engine.Of(m).Registry.Subscriptions(env.Context())
	fixture.RequireNoError(t, err)
	return subhealth.Read(env.Context(), subhealth.Sources{Mesh: m, DB: env.Pool, Schema: outbox.DefaultSchema}, subs).All(subs)
}

// outlastOutage writes 12 events for each kind of handler while their partner is down. All must be handled within
// the given time of its return.
func outlastOutage(t *testing.T, outage time.Duration, backoff mesh.Backoff, within time.Duration) {
	const events = 12
	env, p := meshtest.New(t), &partner{taken: map[string][]int{}}
	env.Mesh.RetryFor = 24 * time.Hour
	subs := p.subscriptions(env)
	for i := range subs {
		subs[i].Backoff = backoff
	}
	m, _ := env.Handle(subs...)
	env.Relay(outbox.RelayConfig{PollInterval: 5 * time.Second})
	began := time.Now()
	for n := range events {
		time.Sleep(time.Until(began.Add(outage * time.Duration(n) / events)))
		for _, sub := range subs {
			env.Write(mesh.Event{Consumer: sub.Name, Type: "order.placed", AggregateType: "order", AggregateID: "1", Payload: fmt.Append(nil, n)})
		}
	}
	time.Sleep(time.Until(began.Add(outage)))

	findings := doctor.Run(env.Context(), doctor.Config{Pool: env.Pool.Config(), Conn: env.NC}).Findings
	for name, h := range healthByName(t, env, m) {
		retrying := events
		if name == "ordered" {
			retrying = 1
		}
		if c, _ := h.Find(subhealth.Retrying, subhealth.Blocked); c.Level != subhealth.Attention || h.Retrying != retrying || h.Exhausted != 0 {
			t.Errorf("during the outage, %s has the health %+v, want attention for %d retrying events", name, h, retrying)
		}
		if c, found := h.Find(subhealth.Stalled); found {
			t.Errorf("during the outage, %s %s", name, c.Evidence)
		}
		if !slices.ContainsFunc(findings, func(f doctor.Finding) bool {
			return f.Subject == name && f.Level == doctor.Warning && strings.Contains(f.Found, "has been failing for")
		}) {
			t.Errorf("doctor does not name %s", name)
		}
	}
	if n := scan[int](t, env, `select count(*) from mesh.outbox_attempt a join mesh.outbox o on o.id = a.event_id where consumer <> 'ordered' and a.attempt > 10`); n != 0 {
		t.Errorf("the delivery log has grown by %d attempts beyond the tenth", n)
	}

	p.up.Store(true)
	time.Sleep(within)
	if n := env.Count(outbox.StatusDispatched); n != events*len(subs) {
		t.Errorf("%s after the outage, %d of %d events are handled", within, n, events*len(subs))
	}
	for name, h := range healthByName(t, env, m) {
		if h.Level != subhealth.OK {
			t.Errorf("after the outage, %s has the health %+v", name, h)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, sub := range subs {
		if got := p.taken[sub.Name]; len(got) != events || !sub.Unordered && !slices.IsSorted(got) {
			t.Errorf("%s has handled %v", sub.Name, got)
		}
	}
}

func TestRetryForOutlastsAnOutage(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		outlastOutage(t, 4*time.Minute, mesh.Backoff{Base: 100 * time.Millisecond, Cap: 20 * time.Second}, 30*time.Second)
	})
}

//test:slow
func TestWhatEndsRetryFor(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Mesh.RetryFor = time.Minute
		var toldLast atomic.Int64
		failing := func(consumer string, err error, change func(*mesh.Subscription)) mesh.Subscription {
			sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				if d.Subscription == "default" && d.Attempt == d.MaxAttempts {
					toldLast.Add(1)
				}
				return err
			})
			sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: 4 * time.Second}
			change(&sub)
			return sub
		}
		asIs := func(*mesh.Subscription) {}
		m, _ := env.Handle(
			failing("default", errPartnerDown, asIs),
			failing("skipped", errPartnerDown, asIs),
			failing("writer", errPartnerDown, asIs),
			failing("permanent", mesh.Permanent(errPartnerDown), asIs),
			failing("attempts", errPartnerDown, func(s *mesh.Subscription) { s.MaxAttempts = 3 }),
			failing("both", errPartnerDown, func(s *mesh.Subscription) { s.MaxAttempts, s.RetryFor = 3, time.Hour }),
		)
		env.Relay(outbox.RelayConfig{})
		ids := map[string]string{}
		for _, consumer := range []string{"default", "skipped", "writer", "permanent", "attempts", "both"} {
			e := meshtest.Event(consumer)
			if consumer == "writer" {
				e.MaxAttempts = 2
			}
			ids[consumer] = env.Write(e)[0].Row.ID
		}
		expect := func(when, want string) {
			t.Helper()
			got := scan[string](t, env, `select string_agg(consumer, ' ' order by consumer) from mesh.outbox where status = 'failed' and next_retry_at is null`)
			if got != want {
				t.Errorf("%s the exhausted events are those of %q, want %q", when, got, want)
			}
		}
		op := fixture.Operator(env, m)

		time.Sleep(55 * time.Second)
		expect("within RetryFor", "attempts permanent writer")
		for consumer, want := range map[string]int{"attempts": 3, "permanent": 1, "writer": 2} {
			if row, _ := env.Row(ids[consumer]); row.RetryCount != want {
				t.Errorf("the event of %s has failed %d times, want %d", consumer, row.RetryCount, want)
			}
		}
		_, err := op.Skip(env.Context(), ids["skipped"], operator.Action{By: "test"})
		fixture.RequireNoError(t, err)
		time.Sleep(15 * time.Second)
		expect("after RetryFor", "attempts default permanent writer")
		if n := toldLast.Load(); n != 1 {
			t.Errorf("%d attempts were announced as the last, want 1", n)
		}

		_, err = op.Replay(env.Context(), ids["default"], operator.Action{By: "test"})
		fixture.RequireNoError(t, err)
		time.Sleep(2 * time.Second)
		expect("after a replay", "attempts default permanent writer")
		_, err = op.Replay(env.Context(), ids["default"], operator.Action{By: "test", ResetRetries: true})
		fixture.RequireNoError(t, err)
		time.Sleep(30 * time.Second)
		expect("after a replay with fresh retries", "attempts permanent writer")
	})
}

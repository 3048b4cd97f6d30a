//go:build full

package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func patience(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	t.Cleanup(cancel)
	return ctx
}

func TestWaitTellsWhatHasBecomeOfAnEvent(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	box := outbox.New(env.Pool)
	good, _ := ticks(fixture.Tick.Subscriber("good", mesh.FromOldest))
	tap, _ := ticks(fixture.Tick.For("tapped"))
	env.Handle(good, mesh.Tap("audit", tap), mesh.Handle(fixture.Tick.Subscriber("bad", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error {
		return mesh.Permanent(errors.New("no"))
	}))
	env.Relay(outbox.RelayConfig{})
	send := func(consumer string, change func(*mesh.Event)) string {
		e := debounced(consumer, "1", 1, mesh.Debounce{})
		if change != nil {
			change(&e)
		}
		written, err := fixture.SendWith(t.Context(), box, e)
		if err != nil {
			t.Fatal(err)
		}
		return written[0].Row.ID
	}
	later := func(e *mesh.Event) { e.NotBefore = time.Now().Add(500 * time.Millisecond) }
	published, skipped := send("", nil), send("absent", nil)
	exec(t, env, `update mesh.outbox set status = 'skipped', tracked_status = 'skipped' where consumer = 'absent'`)
	var waiting sync.WaitGroup
	for _, c := range []struct{ id, subscriber, want string }{
		{send("good", nil), "", "handled: good handled"},
		{send("good", later), "good", "handled: good handled"},
		{send("bad", nil), "", "exhausted: bad exhausted no"},
		{send("tapped", nil), "", "taps-only: tapped taps-only"},
		{skipped, "", "skipped: absent skipped"},
		{published, "", "exhausted: bad exhausted no good handled"},
		{published, "good", "handled: good handled"},
		{published, "nobody", "no-subscriber:"},
		{send("", later), "good", "handled: good handled"},
		{send("", func(e *mesh.Event) { e.Type = "unread" }), "", "no-subscriber:"},
	} {
		for _, wait := range []func(context.Context, string, string) (outbox.WaitResult, error){box.Wait, outbox.NewSQL(sqlOn(t, env)).Wait} {
			waiting.Go(func() {
				r, err := wait(patience(t), c.id, c.subscriber)
				got := string(r.State) + ":"
				for _, at := range r.Consumers {
					got += fmt.Sprint(" ", at.Consumer, " ", at.State)
					if at.ErrorMessage != "" {
						got += " " + at.ErrorMessage
					}
				}
				if err != nil || got != c.want {
					t.Errorf("got %s, %v; want %s", got, err, c.want)
				}
			})
		}
	}
	waiting.Wait()

	exec(t, env, `insert into mesh.topic_subscriber (consumer, event_type, known_since) values ('late', 'clock.ticked', now() + interval '1 min')`)
	if r, err := box.Wait(patience(t), published, ""); err != nil || len(r.Consumers) != 2 {
		t.Errorf("with a later subscriber: %+v, %v", r, err)
	}
	if _, err := box.Wait(patience(t), skipped, "other"); !errors.As(err, new(*mesh.FieldError)) {
		t.Errorf("a subscriber of a written event: %v", err)
	}
	exec(t, env, `delete from mesh.outbox where consumer = 'good'`)
	for _, id := range []string{uuid.NewString(), published} {
		if _, err := box.Wait(patience(t), id, "good"); !errors.Is(err, outbox.ErrNotFound) {
			t.Errorf("unknown or purged: %v", err)
		}
	}
}

type queryCounter struct{ atomic.Int64 }

func (c *queryCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	c.Add(1)
	return ctx
}

func (*queryCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestAThousandWaitersShareTheirQueriesAndOneConnection(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	written := env.Write(fixture.Events("absent", 1000)...)
	var queries queryCounter
	cfg := env.Pool.Config()
	cfg.ConnConfig.Tracer = &queries
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	ctx, giveUp := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if r, err := outbox.New(pool).Wait(ctx, written[0].Row.ID, ""); r.State != outbox.Waiting || !errors.Is(err, context.Canceled) {
			t.Errorf("after the context's end: %+v, %v", r, err)
		}
	})
	var handled atomic.Int64
	for _, w := range written[1:] {
		waiting.Go(func() {
			if r, err := outbox.New(pool).Wait(ctx, w.Row.ID, ""); r.State != outbox.Handled {
				t.Errorf("%+v, %v", r, err)
			}
			handled.Add(1)
		})
	}
	meshtest.Await(t, "a few polls", func() bool { return queries.Load() > 12 })
	exec(t, env, `update mesh.outbox set status = 'dispatched' where id <> $1`, written[0].Row.ID)
	meshtest.Await(t, "the waits to end", func() bool { return handled.Load() == 999 })
	giveUp()
	waiting.Wait()
	if queries.Load() >= 1000 || pool.Stat().NewConnsCount() != 1 {
		t.Errorf("%d statements on %d connections", queries.Load(), pool.Stat().NewConnsCount())
	}
}

// The relay makes no copies for such a subscriber until its owner has started.
func TestWaitForASubscriberWithOnlyTaps(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	tap, _ := ticks(fixture.Tick.For("tapped"))
	env.Handle(mesh.Tap("audit", tap))
	exec(t, env, `insert into mesh.topic_subscriber (consumer, event_type) values ('tapped', 'clock.ticked')`)
	id := scan[string](t, env, `select mesh.publish('clock.ticked', 'clock', '1', '1') ->> 'id'`)
	env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatched, 1) // the tap's copy
	brief, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if r, err := outbox.New(env.Pool).Wait(brief, id, ""); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("before the subscriber has started: %+v, %v", r, err)
	}
	owner, _ := ticks(fixture.Tick.Subscriber("tapped", mesh.FromOldest))
	env.Handle(owner)
	meshtest.Await(t, "the owner to count", func() bool {
		r, _ := outbox.New(env.Pool).Wait(patience(t), id, "")
		return r.State == outbox.Handled
	})
}

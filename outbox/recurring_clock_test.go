//go:build full

package outbox_test

import (
	"context"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/recurring"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// eventsWithin lets time pass, and returns how many events the schedule with this aggregate id has made meanwhile.
func eventsWithin(t *testing.T, env *meshtest.Env, d time.Duration, aggregateID string) int {
	t.Helper()
	count := `select count(*) from mesh.outbox where aggregate_id = '` + aggregateID + `'`
	before := scan[int](t, env, count)
	time.Sleep(d)
	return scan[int](t, env, count) - before
}

func TestScheduleGoesOnAfterTheClockWasAhead(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Relay(outbox.RelayConfig{})
		exec(t, env, `select mesh.recur('often', 'orders', 'a', 'a', 'often', '7', every => '2 s')`)
		exec(t, env, `select mesh.recur('hourly', 'orders', 'a', 'a', 'hourly', '7', cron => '30 * * * *', missed => 'none')`)
		time.Sleep(5 * time.Second)
		const hourly = `select next_at from mesh.recurring where name = 'hourly'`
		planned := scan[time.Time](t, env, hourly)

		faketime.SetSkew(env.Pool, 9*time.Hour)
		time.Sleep(5 * time.Second)
		if next := scan[time.Time](t, env, hourly); !next.Equal(planned.Add(9 * time.Hour)) {
			t.Fatalf("the relay has not seen the jump: the next time is %s", next)
		}
		faketime.SetSkew(env.Pool, 0)
		time.Sleep(5 * time.Second)

		if n := eventsWithin(t, env, 10*time.Second, "often"); n != 5 {
			t.Errorf("10 s have %d events, want 5", n)
		}
		if next := scan[time.Time](t, env, hourly); !next.Equal(planned) {
			t.Errorf("the next time is %s, want %s", next, planned)
		}
		if found := troubles(t, env); found != "" {
			t.Errorf("troubles: %s", found)
		}
	})
}

// A relay cannot know that the earlier times have had no events.
func TestScheduleIsNamedIfTheClockIsOnlySetBack(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Relay(outbox.RelayConfig{})
		exec(t, env, `select mesh.recur('often', 'orders', 'a', 'a', 'often', '7', every => '2 s')`)
		time.Sleep(5 * time.Second)
		faketime.SetSkew(env.Pool, -30*time.Second)
		if found := troubles(t, env); found != "" {
			t.Errorf("after a small correction: %s", found)
		}

		faketime.SetSkew(env.Pool, -9*time.Hour)
		if n := eventsWithin(t, env, 10*time.Second, "often"); n != 0 {
			t.Errorf("%d events for earlier times", n)
		}
		if found := troubles(t, env); found != "often ahead" {
			t.Errorf("troubles: %q", found)
		}

		store := recurring.Store{DB: readcommitted.DB{Pool: env.Pool}, Schema: outbox.DefaultSchema}
		if _, err := store.Pause(t.Context(), "often"); err != nil {
			t.Fatal(err)
		}
		if s, err := store.Resume(t.Context(), "often"); err != nil || s.Trouble != "" {
			t.Fatalf("after the remedy: %+v, %v", s, err)
		}
		if n := eventsWithin(t, env, 10*time.Second, "often"); n < 4 {
			t.Errorf("after the remedy, 10 s have %d events", n)
		}
	})
}

func TestScheduleIsNamedIfItsEarlyEventCanBePurgedBeforeItsTime(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Relay(outbox.RelayConfig{Retention: 5 * time.Hour})
		exec(t, env, `select mesh.recur('hourly', 'orders', 'a', 'a', 'hourly', '7', cron => '30 * * * *')`)
		time.Sleep(5 * time.Second)
		faketime.SetSkew(env.Pool, 9*time.Hour)
		time.Sleep(5 * time.Second)
		faketime.SetSkew(env.Pool, 0)
		time.Sleep(5 * time.Second)
		if found := troubles(t, env); found != "hourly ahead" {
			t.Errorf("troubles: %q", found)
		}
	})
}

//test:slow
func TestSkipUnsettledDoesNotWaitForAnEarlyEvent(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Relay(outbox.RelayConfig{})
		env.Handle(mesh.Handle(mesh.RawRoute("orders", "a"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
		exec(t, env, `select mesh.recur('often', 'orders', 'a', 'a', 'often', '7', every => '2 s', skip_unsettled => true)`)
		time.Sleep(5 * time.Second)
		faketime.SetSkew(env.Pool, 9*time.Hour)
		time.Sleep(5 * time.Second)
		// As if the clock had come back before a session could send the latest event.
		exec(t, env, `with early as (
				insert into mesh.scheduled (id, not_before, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
				values (gen_random_uuid(), now() + interval '1 minute', 'orders', 'a', 'a', 'often', '7', 'application/json', 't') returning id)
			update mesh.recurring set last_event_id = (select id from early)`)
		faketime.SetSkew(env.Pool, 0)
		time.Sleep(15 * time.Second)
		if n := eventsWithin(t, env, 10*time.Second, "often"); n == 0 {
			t.Error("the schedule has stopped")
		}
	})
}

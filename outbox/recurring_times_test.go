//go:build full

package outbox_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/recurring"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// farCron is a daily time half a day away, so that none becomes due during a test.
func farCron() string { return fmt.Sprintf("0 %d * * *", (time.Now().UTC().Hour()+12)%24) }

func TestRestartSkipsNoTimeAfterARunThatSucceeded(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	running, finish := make(chan struct{}, 10), make(chan struct{})
	_, stopHandler := env.Handle(mesh.Handle(fixture.Tick.For("orders"), func(context.Context, mesh.Delivery[int]) error {
		running <- struct{}{}
		<-finish
		return nil
	}))
	exec(t, env, `select mesh.recur('job', 'orders', 'clock.ticked', 'clock', '1', '7', cron => $1, skip_unsettled => true)`, farCron())
	const makeDue = `update mesh.recurring set next_at = now(), check_at = now()`
	exec(t, env, makeDue)
	_, stop := env.Relay(outbox.RelayConfig{})
	fixture.Take(t, running)
	stop()
	close(finish)
	stopHandler()
	exec(t, env, makeDue)
	// The outcome cannot be applied while its row is locked.
	tx, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	if _, err := tx.Exec(t.Context(), `select from mesh.outbox for update`); err != nil {
		t.Fatal(err)
	}
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "a look at the schedule", func() bool {
		return scan[bool](t, env, `select check_at <> next_at or next_at > now() from mesh.recurring`)
	})
	tx.Rollback(t.Context())
	meshtest.Await(t, "the decision", func() bool { return scan[bool](t, env, `select next_at > now() from mesh.recurring`) })
	if n := scan[int](t, env, `select skipped from mesh.recurring`); n != 0 {
		t.Errorf("%d times were skipped", n)
	}
}

func TestSchedulesGoOnWithoutNATS(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t)
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	relay, _ := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay", func() bool { return relay.Stats().Active })
	server.Kill()
	meshtest.Await(t, "the session's end", func() bool { return !relay.Stats().Active })
	exec(t, env, `select mesh.recur('job', 'orders', 'clock.ticked', 'clock', '1', '7', every => '1 s', missed => 'none')`)
	meshtest.Await(t, "two occurrences", func() bool { return scan[int](t, env, `select count(*) from mesh.scheduled`) >= 2 })
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestRelayLogsMissedTimes(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var log logtest.Log
	env.Log = zerolog.New(&log)
	exec(t, env, `select mesh.recur('job', 'orders', 'a', 'a', '1', '7', cron => '*/90 * * * *')`)
	exec(t, env, `update mesh.recurring set since = now() - interval '5 h'`)
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the warnings", func() bool {
		return log.Has("job", "has missed some of its times")
	})
}

func TestChangeDuringAnOutageKeepsTheEarlierTimes(t *testing.T) {
	t.Parallel()
	for _, seen := range []string{"null", "to_timestamp(ceil(extract(epoch from now()) / 3600) * 3600) - interval '3 h'"} {
		env := meshtest.New(t)
		const declare = `select mesh.recur('job', 'orders', 'a', 'a', '1', '7', every => $1::text::interval, missed => 'all')`
		exec(t, env, declare, "1 h")
		exec(t, env, `update mesh.recurring set since = now() - interval '3 h', next_at = `+seen)
		before := scan[time.Time](t, env, `select now()`)
		exec(t, env, declare, "10 min")
		exec(t, env, declare, "5 min")
		env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the missed times", func() bool {
			return scan[bool](t, env, `select (next_at > now()) is true and not exists (select from mesh.scheduled) from mesh.recurring`)
		})
		if n := scan[int](t, env, `select count(*) from mesh.outbox where occurred_at < '`+before.Format(time.RFC3339Nano)+`'`); n != 3 {
			t.Errorf("with the next time %s, three hours have %d events", seen, n)
		}
	}
}

func TestHandlerGetsTheTimeInTheZoneOfAStoredSchedule(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	conn, err := env.Pool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn.Conn(), 32, true); err != nil {
		t.Fatal(err)
	}
	exec(t, env, `select mesh.recur('stored', 'orders', 'clock.ticked', 'clock', '1', '7', cron => '@monthly', zone => 'Europe/Berlin')`)
	if err := outbox.Migrate(t.Context(), conn.Conn()); err != nil {
		t.Fatal(err)
	}
	written, gotWritten := ticks(fixture.Tick.For("orders"))
	published, gotPublished := ticks(fixture.Tick.Subscriber("mail", mesh.FromOldest))
	env.Handle(written, published, outbox.New(env.Pool).Recur(outbox.Recurring{Name: "new", Cron: "@monthly", Zone: "Europe/Berlin", Event: fixture.Tick.New("1", 7)}))
	meshtest.Await(t, "the declaration", func() bool { return scan[int](t, env, `select count(*) from mesh.recurring`) == 2 })
	exec(t, env, `update mesh.recurring set since = now() - interval '40 days'`)
	env.Relay(outbox.RelayConfig{})
	for _, got := range []chan mesh.Delivery[int]{gotWritten, gotPublished} {
		if d := fixture.Take(t, got); d.Time.Day() != 1 || d.Time.Location().String() != "Europe/Berlin" {
			t.Errorf("%s: the month begins at %s", d.Headers[outbox.RecurringHeader], d.Time)
		}
	}
}

func TestGoAndSQLStoreTheSameSpellings(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	expressions := []string{"@DAILY", "@annually", "0\t9 * *  MON\n"}
	for _, low := range []string{"0", "1", "05", "7", "sun", "Fri"} {
		for _, rest := range []string{"", "/2", "-7", "-07/3", "-SUN", "-0/2", "-7,*/2"} {
			expressions = append(expressions, "0  9 * * "+low+rest)
		}
	}
	var schedules []outbox.Recurring
	for i, expression := range expressions {
		zone := []string{"GMT", "Etc/GMT+1", "UTC"}[i%3]
		schedules = append(schedules, outbox.Recurring{Name: fmt.Sprint("go", i), Cron: expression, Zone: zone, Event: fixture.Tick.New("1", 7)})
		exec(t, env, `select mesh.recur($1, null, 'a', 'a', '1', '7', cron => $2, zone => $3)`, fmt.Sprint("sql", i), expression, zone)
	}
	exec(t, env, `create or replace function mesh.recurring_respelled() returns trigger language plpgsql as 'begin return new; end'`) // it would hide what Go sends
	env.Handle(outbox.New(env.Pool).Recur(schedules...))
	meshtest.Await(t, "the declaration", func() bool { return scan[int](t, env, `select count(*) from mesh.recurring`) == 2*len(schedules) })
	const differences = `select coalesce(string_agg(g.cron || ' | ' || s.cron, ', '), '')
		from mesh.recurring g join mesh.recurring s on s.name = 'sql' || substr(g.name, 3) where g.cron <> s.cron or g.cron ~ '7|[1-6i]-(0|SUN)|DAILY'`
	if got := scan[string](t, env, differences); got != "" {
		t.Errorf("stored by Go and SQL: %s", got)
	}
}

func TestPauseDuringAnOutageKeepsTheEarlierTimes(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env, log := meshtest.New(t), new(logtest.Log)
		env.Log = zerolog.New(log)
		env.Handle(outbox.New(env.Pool).Recur(outbox.Recurring{Name: "job", Every: time.Minute, Missed: outbox.MissedAll, Event: meshtest.Event("orders")}))
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(70 * time.Second)))
		_, stop := env.Relay(outbox.RelayConfig{})
		time.Sleep(5 * time.Second)
		stop()
		const made = `select count(*) from mesh.outbox`
		before := scan[int](t, env, made)
		time.Sleep(3 * time.Minute)
		if !log.Has("job", "run a relay for its database") {
			t.Errorf("the declaring process has logged:\n%s", log)
		}
		schedules := recurring.Store{DB: readcommitted.DB{Pool: env.Pool}, Schema: outbox.DefaultSchema}
		_, err := schedules.Pause(t.Context(), "job")
		requireNoError(t, err)
		time.Sleep(2 * time.Minute)
		_, err = schedules.Resume(t.Context(), "job")
		requireNoError(t, err)
		env.Relay(outbox.RelayConfig{})
		time.Sleep(time.Minute)
		if n := scan[int](t, env, made) - before; n != 4 {
			t.Errorf("three minutes before the pause and one after it have %d events", n)
		}
	})
}

func TestPauseKeepsOverdueTimesThroughAChangeAndBeforeAnyRelay(t *testing.T) {
	t.Parallel()
	for _, seen := range []string{"null", "to_timestamp(ceil(extract(epoch from now()) / 3600) * 3600) - interval '3 h'"} {
		env := meshtest.New(t)
		const declare = `select mesh.recur('job', 'orders', 'a', 'a', '1', '7', every => $1::text::interval, missed => 'all')`
		exec(t, env, declare, "1 h")
		exec(t, env, `update mesh.recurring set since = now() - interval '3 h', next_at = `+seen)
		before := scan[time.Time](t, env, `select now()`)
		schedules := recurring.Store{DB: readcommitted.DB{Pool: env.Pool}, Schema: outbox.DefaultSchema}
		for _, every := range []string{"10 min", "5 min"} {
			_, err := schedules.Pause(t.Context(), "job")
			requireNoError(t, err)
			exec(t, env, declare, every)
			_, err = schedules.Resume(t.Context(), "job")
			requireNoError(t, err)
		}
		env.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the missed times", func() bool {
			return scan[bool](t, env, `select (next_at > now()) is true and not exists (select from mesh.scheduled) from mesh.recurring`)
		})
		if n := scan[int](t, env, `select count(*) from mesh.outbox where occurred_at < '`+before.Format(time.RFC3339Nano)+`'`); n != 3 {
			t.Errorf("with the next time %s, three hours have %d events", seen, n)
		}
	}
}

//test:slow
func TestRollbackAndFailedStartDropNoTime(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		version := func(every time.Duration) mesh.Subscription {
			return outbox.New(env.Pool).Recur(outbox.Recurring{Name: "job", Every: every, Missed: outbox.MissedAll, Event: fixture.Tick.For("orders").New("1", 1)})
		}
		sub, got := ticks(fixture.Tick.For("orders"))
		env.Relay(outbox.RelayConfig{})
		env.Handle(sub, version(20*time.Second))
		last := fixture.Take(t, got).Time

		refused := env.NewMesh()
		misfit, _ := ticks(fixture.Tick.For("stock"))
		misfit.Name = "orders" // whose durable has another consumer
		refused.Handle(misfit, version(2*time.Hour))
		if err := engine.Of(refused).Run(t.Context()); err == nil || !scan[bool](t, env, `select every = '20 s' from mesh.recurring`) {
			t.Errorf("a start that ended with %v has changed the schedule", err)
		}

		_, stop := env.Handle(version(3 * time.Minute))
		time.Sleep(2 * time.Second)
		stop()
		time.Sleep(6 * time.Minute)
		want := 1 + int(time.Since(last)/(20*time.Second))
		if n := scan[int](t, env, `select count(*) from mesh.outbox`); max(n-want, want-n) > 1 {
			t.Errorf("%s have %d events", time.Since(last), n)
		}
	})
}

func TestCopyOfARetiredSubscriberKeepsItsScheduleFlagged(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	sub, _ := ticks(fixture.Tick.Subscriber("audit", mesh.FromOldest))
	m, stop := env.Handle(sub)
	requireNoError(t, engine.Of(m).WaitStarted(t.Context()))
	stop()
	env.Relay(outbox.RelayConfig{})
	exec(t, env, `select mesh.recur('job', null, 'clock.ticked', 'clock', '1', '7', every => '1 s', skip_unsettled => true)`)
	meshtest.Await(t, "a skipped time", func() bool {
		return scan[bool](t, env, `select skipped > 0 and exists (select from mesh.outbox) from mesh.recurring`)
	})
	_, err := topics.Operator{DB: env.Pool, Mesh: env.NewMesh()}.Unsubscribe(t.Context(), "audit", fixture.Tick.Type)
	requireNoError(t, err)
	meshtest.Await(t, "the relay to know", func() bool { return scan[bool](t, env, `select removed from mesh.topic_subscriber`) })
	exec(t, env, `update mesh.recurring set last_at = now() - interval '11 min'`)
	if got := troubles(t, env); got != "job skipping" {
		t.Errorf("the trouble is %q", got)
	}
}

func TestScheduledEventOutlivesTheUseOfItsKeyByAnotherTenant(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for _, call := range []string{`mesh.publish('a', 'a', '1', '1', idempotency_key => 'k:1', headers => '{"tenant": "%s"}')`,
		`mesh.write('orders', 'a', 'a', '1', '1', idempotency_key => 'k:2', headers => '{"tenant": "%s"}')`} {
		exec(t, env, `select `+fmt.Sprintf(call, "west"))
	}
	exec(t, env, `insert into mesh.topic_scheduled (id, not_before, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id)
		select gen_random_uuid(), now(), event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, '{"tenant": "east"}', trace_id from mesh.topic_event`)
	exec(t, env, `insert into mesh.scheduled (id, not_before, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id)
		select gen_random_uuid(), now(), consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, '{"tenant": "east"}', trace_id from mesh.outbox`)
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the events' time", func() bool {
		return scan[bool](t, env, `select not exists (select from mesh.topic_scheduled) and not exists (select from mesh.scheduled where blocked_by is null)`)
	})
	if !scan[bool](t, env, `select (select count(*) from mesh.topic_event) = 2 and exists (select from mesh.scheduled where blocked_by = 'key')`) {
		t.Error("the event of the other tenant was dropped")
	}
}

func TestScheduledEventIsARepeatOfOneThatOnlyAddsItsTenant(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	exec(t, env, `select mesh.publish('a', 'a', '1', '1', idempotency_key => 'k', not_before => now())`)
	exec(t, env, `select mesh.publish('a', 'a', '1', '1', idempotency_key => 'k', headers => '{"tenant": "west"}')`)
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the event's time", func() bool { return scan[bool](t, env, `select not exists (select from mesh.topic_scheduled)`) })
	if n := scan[int](t, env, `select count(*) from mesh.topic_event`); n != 1 {
		t.Errorf("the log has %d events, want 1", n)
	}
}

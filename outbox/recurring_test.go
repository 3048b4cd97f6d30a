//go:build full

package outbox_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/outbox/relay"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/recurring"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// ticks returns a handler's route, and what it has received.
func ticks(route mesh.Route[int]) (mesh.Subscription, chan mesh.Delivery[int]) {
	got := make(chan mesh.Delivery[int], 1000)
	return mesh.Handle(route, func(_ context.Context, d mesh.Delivery[int]) error { got <- d; return nil }), got
}

func troubles(t *testing.T, env *meshtest.Env) (found string) {
	t.Helper()
	err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
		groups, err := recurring.Troubles(t.Context(), tx, outbox.DefaultSchema)
		for _, g := range groups {
			found += g.Name + " " + g.Trouble
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestEachOccurrenceMakesOneEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	written, gotWritten := ticks(fixture.Tick.For("orders"))
	published, gotPublished := ticks(fixture.Tick.Subscriber("mail", mesh.FromOldest))
	env.Handle(written, published)
	schedules := []outbox.Recurring{
		{Name: "written", Every: time.Second, Event: fixture.Tick.For("orders").New("1", 7)}, {Name: "published", Every: time.Second, Event: fixture.Tick.New("1", 7)},
	}
	env.Handle(outbox.New(env.Pool).Recur(schedules...))
	env.Handle(outbox.NewSQL(sqlOn(t, env)).Recur(schedules...))
	_, stop := env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the first occurrences", func() bool { return len(gotWritten) > 0 })
	env.Relay(outbox.RelayConfig{})
	stop()
	for name, got := range map[string]chan mesh.Delivery[int]{"written": gotWritten, "published": gotPublished} {
		var seconds []int64
		for range 3 {
			d := fixture.Take(t, got)
			seconds = append(seconds, d.Time.Unix())
			if d.Data != 7 || d.Headers[outbox.RecurringHeader] != name || d.Time.Nanosecond() != 0 {
				t.Errorf("%s: %+v", name, d.Event)
			}
		}
		slices.Sort(seconds)
		if len(slices.Compact(seconds)) != 3 {
			t.Errorf("%s has come twice for one second: %v", name, seconds)
		}
	}
	const gaps = `select count(*) - 1 - extract(epoch from max(occurred_at) - min(occurred_at))::int from mesh.outbox where consumer = 'orders'`
	if n := scan[int](t, env, gaps); n != 0 {
		t.Errorf("%d events more than seconds", n)
	}
}

func TestLostOccurrenceIsMadeAgainAsTheSameEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	// The next occurrence is half a day away, so none becomes due during the test.
	last := time.Now().UTC().Add(-12 * time.Hour).Truncate(time.Hour)
	exec(t, env, `select mesh.recur('daily', 'orders', 'clock.ticked', 'clock', '1', '7', cron => $1)`, fmt.Sprintf("0 %d * * *", last.Hour()))
	env.Relay(outbox.RelayConfig{})
	var ids []string
	for range 2 {
		exec(t, env, `with lost as (delete from mesh.outbox) update mesh.recurring set next_at = $1, check_at = now()`, last.Add(-48*time.Hour))
		env.AwaitCount(outbox.StatusPending, 1)
		ids = append(ids, scan[string](t, env, `select id || ' ' || (headers ->> 'jetmesh-missed') from mesh.outbox`))
	}
	if ids[0] != ids[1] || !strings.HasSuffix(ids[0], " 2") {
		t.Errorf("ids and missed times %v, want one event that stands for two more", ids)
	}
}

func TestRollingDeployChangesAScheduleOnce(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	declare := func(cron string, starting bool, want string) {
		t.Helper()
		encoded, _ := recurring.Encode([]recurring.Definition{{Name: "job", Cron: cron, Every: "0", Missed: "one", Headers: []byte("{}")}})
		err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
			return recurring.Declare(t.Context(), anydriver.Pgx{DB: tx}, outbox.DefaultSchema, encoded, starting)
		})
		if got := scan[string](t, env, `select cron from mesh.recurring`); err != nil || got != want {
			t.Fatalf("after %s: %s, %v; want %s", cron, got, err, want)
		}
	}
	const old, next = "@daily", "@weekly"
	declare(old, true, old)
	exec(t, env, `update mesh.recurring set paused = true, check_at = null`)
	declare(next, true, next)
	declare(old, false, next)
	declare(old, true, next) // an old process restarts
	if _, err := env.Pool.Exec(t.Context(), `select mesh.recur('job', 'orders', 'a', 'a', '1', '1', every => '1 h')`); err == nil {
		t.Error("SQL has replaced a schedule that a process declares")
	}
	if !scan[bool](t, env, `select paused and check_at is null from mesh.recurring`) {
		t.Error("the deploy has ended the pause")
	}
	exec(t, env, `update mesh.recurring set paused = false, changed_at = now() - interval '2 h'`)
	if got := troubles(t, env); got != "job contested" {
		t.Errorf("after two hours of two versions: %q", got)
	}
	exec(t, env, `update mesh.recurring set declared_at = now() - interval '11 min'`)
	if got := troubles(t, env); got != "job undeclared" {
		t.Errorf("without a process: %q", got)
	}
	declare(old, false, old) // a rollback
	declare(next, false, old)
	declare(next, true, next) // the second try
	declare(old, true, next)
}

func TestWrongScheduleIsRefusedAtStartWithItsName(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	good := outbox.Recurring{Name: "good", Cron: "@daily", Event: fixture.Tick.New("1", 1)}
	for want, change := range map[string]func(*outbox.Recurring){
		`"job": mesh: cron "0 25 * * *"`: func(r *outbox.Recurring) { r.Cron = "0 25 * * *" },
		`"job": mesh: zone "Mars"`:       func(r *outbox.Recurring) { r.Zone = "Mars" },
		`"job": mesh: missed`:            func(r *outbox.Recurring) { r.Missed = "some" },
		`"job": mesh: event must`:        func(r *outbox.Recurring) { r.Event.IdempotencyKey = "k" },
		`"job": mesh: aggregateId`:       func(r *outbox.Recurring) { r.Event.AggregateID = "" },
		`"a b": mesh: name`:              func(r *outbox.Recurring) { r.Name = "a b" },
		`"good" of schema mesh is used`:  func(r *outbox.Recurring) { r.Name = "good" },
	} {
		r, m := good, env.NewMesh()
		r.Name = "job"
		change(&r)
		m.Handle(outbox.New(env.Pool).Recur(good, r))
		if err := engine.Of(m).Run(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if n := scan[int](t, env, `select count(*) from mesh.recurring`); n != 0 {
		t.Errorf("%d schedules were stored", n)
	}
	exec(t, env, `select mesh.recur('good', null, 'a', 'a', '1', '1', cron => '@daily')`)
	m := env.NewMesh()
	m.Handle(outbox.New(env.Pool).Recur(good))
	if err := engine.Of(m).Run(t.Context()); !strings.Contains(fmt.Sprint(err), `"good" belongs to a recurring event from SQL`) {
		t.Errorf("beside a schedule from SQL: %v", err)
	}
	for _, args := range []string{``, `, cron => '@daily', zone => 'CEST'`, `, cron => 'daily'`, `, cron => '@daily', zone => 'Mars'`, `, every => '1 month'`, `, every => '1 h', missed => 'some'`} {
		if _, err := env.Pool.Exec(t.Context(), `select mesh.recur('job', null, 'a', 'a', '1', '1'`+args+`)`); !strings.Contains(fmt.Sprint(err), pgerrcode.InvalidParameterValue) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestScheduleThatStallsIsNamed(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	is := func(want string) {
		t.Helper()
		meshtest.Await(t, "the trouble "+want, func() bool { return troubles(t, env) == want })
	}
	exec(t, env, `select mesh.recur('job', 'absent', 'a', 'a', '1', '1', cron => '0 25 * * *')`)
	exec(t, env, `update mesh.recurring set check_at = now() - interval '2 min'`)
	is("job late")
	env.Relay(outbox.RelayConfig{})
	is("job wrong")
	exec(t, env, `select mesh.recur('job', 'absent', 'a', 'a', '1', '1', every => '1 s', skip_unsettled => true)`)
	meshtest.Await(t, "a skipped occurrence", func() bool { return scan[bool](t, env, `select skipped > 0 from mesh.recurring`) })
	exec(t, env, `update mesh.recurring set last_at = now() - interval '11 min'`)
	is("job skipping")
	env.AwaitCount(outbox.StatusPending, 1)
	var absent fixture.Sink
	env.Handle(absent.On("absent"))
	is("")
}

func TestIdleRelayReadsNoScheduleOrWaitingKey(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	exec(t, env, `
		insert into mesh.recurring (name, cron, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, next_at, check_at)
		select n, '@yearly', 'orders', 'a', 'a', n, '1', 'application/json', at, at from generate_series(1, 10000) n, (select now() + interval '1 day' as at) a;
		insert into mesh.scheduled (id, not_before, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, debounce_key)
		select gen_random_uuid(), now() + interval '1 day', 'orders', 'a', 'a', n, '1', 'application/json', n, n from generate_series(1, 10000) n`)
	err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
		var plan []struct {
			Plan struct {
				Pages int `json:"Shared Hit Blocks"`
			}
		}
		err := tx.QueryRow(t.Context(), `explain (analyze, buffers, format json) `+outbox.DefaultSchema.SQL(relay.SelectAnyDue)).Scan(&plan)
		if err == nil && plan[0].Plan.Pages > 20 {
			t.Errorf("a poll reads %d pages", plan[0].Plan.Pages)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestRecurDebounceAndWaitWithEachDriver(t *testing.T) {
	fixture.EachSQLDriver(t, func(t *testing.T, d *fixture.SQLDriver) {
		env := meshtest.New(t)
		box := outbox.NewSQL(d.On(t, env))
		sub, got := ticks(fixture.Tick.Subscriber("orders", mesh.FromOldest))
		env.Handle(sub, box.Recur(outbox.Recurring{Name: "monthly", Every: 720 * time.Hour, Event: fixture.Tick.New("1", 7)}))
		env.Relay(outbox.RelayConfig{})
		for _, consumer := range []string{"orders", ""} {
			written, err := fixture.SendWith(t.Context(), box, debounced(consumer, "1", 1, mesh.Debounce{Quiet: time.Millisecond}))
			if err != nil {
				t.Fatal(err)
			}
			if r, err := box.Wait(patience(t), written[0].Row.ID, "orders"); err != nil || r.State != outbox.Handled || fixture.Take(t, got).Data != 1 {
				t.Errorf("for %q: %+v, %v", consumer, r, err)
			}
		}
		if stored := scan[string](t, env, `select every || ' ' || convert_from(payload, 'UTF8') from mesh.recurring`); stored != "720:00:00 7" {
			t.Errorf("the schedule is stored as %s", stored)
		}
	})
}

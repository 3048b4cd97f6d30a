//go:build full

package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/recurring"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func setRecurring[Tx any](t *testing.T, box outbox.Client[Tx], r outbox.Recurring) {
	t.Helper()
	if err := box.InTx(t.Context(), func(ctx context.Context, tx Tx) error { return box.SetRecurring(ctx, tx, r) }); err != nil {
		t.Fatal(err)
	}
}

func removeRecurring[Tx any](t *testing.T, box outbox.Client[Tx], name string) (removed bool) {
	t.Helper()
	err := box.InTx(t.Context(), func(ctx context.Context, tx Tx) (err error) {
		removed, err = box.RemoveRecurring(ctx, tx, name)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return removed
}

func beginRecurringTx(t *testing.T, env *meshtest.Env) pgx.Tx {
	t.Helper()
	tx, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	return tx
}

// threeDaysPass gives each schedule of farCron three times that are due.
const threeDaysPass = `update mesh.recurring set since = since - interval '72 h', next_at = null`

func TestScheduleFollowsItsTransaction(t *testing.T) {
	t.Run("native", func(t *testing.T) {
		t.Parallel()
		env := meshtest.New(t)
		scheduleFollowsItsTransaction(t, env, outbox.New(env.Pool))
	})
	fixture.EachSQLDriver(t, func(t *testing.T, d *fixture.SQLDriver) {
		env := meshtest.New(t)
		scheduleFollowsItsTransaction(t, env, outbox.NewSQL(d.On(t, env)))
	})
}

func scheduleFollowsItsTransaction[Tx any](t *testing.T, env *meshtest.Env, box outbox.Client[Tx]) {
	r := outbox.Recurring{Name: "invoice:ada", Cron: farCron(), Event: fixture.Tick.New("ada", 7)}
	r.Event.Headers = map[string]string{"tenant": "ada", outbox.MissedHeader: "9"} // as from a handler's event
	rollBack := func(want int, change func(context.Context, Tx) error) {
		t.Helper()
		stop := errors.New("stop")
		err := box.InTx(t.Context(), func(ctx context.Context, tx Tx) error { return errors.Join(change(ctx, tx), stop) })
		rows := scan[int](t, env, `select (select count(*) from mesh.recurring) + (select count(*) from mesh.topic_scheduled)`)
		if fmt.Sprint(err) != "stop" || rows != want {
			t.Fatalf("after a rollback: %v and %d rows, want %d", err, rows, want)
		}
	}
	rollBack(0, func(ctx context.Context, tx Tx) error { return box.SetRecurring(ctx, tx, r) })
	setRecurring(t, box, r)
	if headers := scan[string](t, env, `select headers::text from mesh.recurring`); headers != `{"tenant": "ada"}` {
		t.Errorf("the schedule has the headers %s", headers)
	}
	exec(t, env, threeDaysPass)
	setRecurring(t, box, r) // keeps the times that are due
	rollBack(1, func(ctx context.Context, tx Tx) error {
		_, err := box.RemoveRecurring(ctx, tx, r.Name)
		return err
	})
	if !removeRecurring(t, box, r.Name) || removeRecurring(t, box, r.Name) {
		t.Error("only the first removal must find the schedule")
	}

	sub, got := ticks(fixture.Tick.Subscriber("billing", mesh.FromOldest))
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	if d := fixture.Take(t, got); d.Data != 7 || d.Headers["tenant"] != "ada" || d.Headers[outbox.MissedHeader] != "2" {
		t.Errorf("the event that was due at the removal: %+v", d.Event)
	}
	setRecurring(t, box, outbox.Recurring{Name: r.Name, Every: time.Second, Event: fixture.Tick.New("ada", 8)})
	if d := fixture.Take(t, got); d.Data != 8 || d.Headers[outbox.RecurringHeader] != r.Name {
		t.Errorf("the relay's event: %+v", d.Event)
	}
}

func TestRemovalMakesTheEventsThatARelayWould(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box := outbox.New(env.Pool)
	for _, c := range []struct {
		name   string
		r      outbox.Recurring
		change string
		want   int
	}{
		{"one", outbox.Recurring{}, ``, 1},
		{"all", outbox.Recurring{Missed: outbox.MissedAll}, ``, 3},
		{"many", outbox.Recurring{Missed: outbox.MissedAll}, `since = since - interval '6000 h'`, 253},
		{"none", outbox.Recurring{Missed: outbox.MissedNone}, ``, 0},
		{"early", outbox.Recurring{}, `since = now()`, 0},
		{"paused", outbox.Recurring{}, `paused = true, check_at = null`, 0},
		{"wrong", outbox.Recurring{}, `cron = '0 25 * * *'`, 0},
		{"retimed", outbox.Recurring{Missed: outbox.MissedAll}, `cron = '0 0 29 2 *'`, 3},
		{"settled", outbox.Recurring{Missed: outbox.MissedAll, SkipUnsettled: true}, ``, 1},
		{"undecided", outbox.Recurring{SkipUnsettled: true}, `check_at = now() + interval '1 h'`, 1},
		{"unmoved", outbox.Recurring{SkipUnsettled: true}, `last_event_id = (select id from mesh.scheduled limit 1)`, 0},
		{"unsettled", outbox.Recurring{SkipUnsettled: true}, `last_event_id = (mesh.write('orders', 'a', 'a', '1', '1') ->> 'id')::uuid`, 0},
	} {
		c.r.Name = c.name
		c.r.Cron = farCron()
		c.r.Event = fixture.Tick.For("orders").New(c.name, 1)
		setRecurring(t, box, c.r)
		exec(t, env, threeDaysPass)
		if c.change != "" {
			exec(t, env, `update mesh.recurring set `+c.change)
		}
		removed := removeRecurring(t, box, c.name)
		if n := scan[int](t, env, `select count(*) from mesh.scheduled where aggregate_id = $1`, c.name); !removed || n != c.want {
			t.Errorf("%s: removed is %t, with %d events; want %d", c.name, removed, n, c.want)
		}
	}
	// After a failover that has lost the removal, a relay must make the same event.
	at := scan[time.Time](t, env, `select occurred_at from mesh.scheduled where aggregate_id = 'one'`)
	want := recurring.EventID(scan[string](t, env, `select source_id::text from mesh.meta`), "one", at)
	if id := scan[string](t, env, `select id::text from mesh.scheduled where aggregate_id = 'one'`); id != want {
		t.Errorf("the event has the id %s, want %s", id, want)
	}
}

func TestRefusedScheduleLeavesItsTransactionUsable(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box := outbox.New(env.Pool)
	good := outbox.Recurring{Name: "good", Cron: "@daily", Event: fixture.Tick.New("1", 1)}
	_, stop := env.Handle(box.Recur(outbox.Recurring{Name: "declared", Cron: "@weekly", Event: good.Event}))
	meshtest.Await(t, "the declaration", func() bool { return scan[bool](t, env, `select exists (select from mesh.recurring)`) })
	stop()
	exec(t, env, `update mesh.recurring set declared_at = now() - interval '1 h'`)
	tx := beginRecurringTx(t, env)
	for want, change := range map[string]func(*outbox.Recurring){
		`cron "0 25 * * *" is wrong`: func(r *outbox.Recurring) { r.Cron = "0 25 * * *" },
		`a day that does not exist`:  func(r *outbox.Recurring) { r.Cron = "0 0 30 2 *" },
		`zone "Mars"`:                func(r *outbox.Recurring) { r.Zone = "Mars" },
		`event must`:                 func(r *outbox.Recurring) { r.Event.IdempotencyKey = "k" },
		`name must`:                  func(r *outbox.Recurring) { r.Name = "ada@example.com" },
		`that Recur declares`:        func(r *outbox.Recurring) { r.Name = "declared" },
	} {
		r := good
		change(&r)
		if err := box.SetRecurring(t.Context(), tx, r); !errors.As(err, new(*mesh.FieldError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	unencodable := good
	unencodable.Event = mesh.Topic[func()]{Type: "a", AggregateType: "a"}.New("1", nil)
	if err := box.SetRecurring(t.Context(), tx, unencodable); !strings.Contains(fmt.Sprint(err), "encode the payload") {
		t.Errorf("with a payload that cannot be encoded: %v", err)
	}
	for _, name := range []string{"declared", "a\x00"} {
		if removed, err := box.RemoveRecurring(t.Context(), tx, name); removed || !errors.As(err, new(*mesh.FieldError)) {
			t.Errorf("removing %q: %t, %v", name, removed, err)
		}
	}
	exec(t, env, `select from mesh.recurring for update nowait`) // a refusal must not hold up the relay
	if err := errors.Join(box.SetRecurring(t.Context(), tx, good), tx.Commit(t.Context())); err != nil {
		t.Fatal(err)
	}
	if got := scan[string](t, env, `select string_agg(name || cron, ' ' order by name) from mesh.recurring`); got != "declared@weekly good@daily" {
		t.Errorf("the schedules are %s", got)
	}
}

func TestDeployLeavesAScheduleThatIsBeingSet(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box, tx := outbox.New(env.Pool), beginRecurringTx(t, env)
	if err := box.SetRecurring(t.Context(), tx, outbox.Recurring{Name: "job", Cron: "@daily", Event: fixture.Tick.New("1", 1)}); err != nil {
		t.Fatal(err)
	}
	m := env.NewMesh()
	m.Handle(box.Recur(outbox.Recurring{Name: "job", Cron: "@weekly", Event: fixture.Tick.New("1", 1)}))
	ended := make(chan error, 1)
	go func() { ended <- engine.Of(m).Run(t.Context()) }()
	meshtest.Await(t, "the declaration to wait", func() bool {
		return scan[bool](t, env, `select exists (select from pg_stat_activity where datname = current_database() and wait_event = 'transactionid')`)
	})
	if err := tx.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(m).WaitStarted(t.Context()); err == nil {
		t.Fatal("the process has started, and taken the schedule's name")
	}
	if err := <-ended; !strings.Contains(fmt.Sprint(err), "SetRecurring") || scan[string](t, env, `select cron from mesh.recurring`) != "@daily" {
		t.Errorf("the process ended with %v", err)
	}
}

func TestGoAndSQLSetTheSameRow(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box := outbox.New(env.Pool)
	r := outbox.Recurring{Name: "job", Cron: "0 9 * * fri-sun", Zone: "Europe/Berlin", Missed: outbox.MissedAll, SkipUnsettled: true, Event: fixture.Tick.For("orders").New("1", 7)}
	r.Event.Headers = map[string]string{"tenant": "ada"}
	const row = `select (to_jsonb(r) - 'changed_at')::text from mesh.recurring r`
	setRecurring(t, box, r)
	fromGo := scan[string](t, env, row)
	exec(t, env, `select mesh.recur('job', 'orders', 'clock.ticked', 'clock', '1', '7', cron => '0 9 * * fri-sun', zone => 'Europe/Berlin', missed => 'all',
		skip_unsettled => true, headers => '{"tenant": "ada"}')`)
	if fromSQL := scan[string](t, env, row); fromSQL != fromGo {
		t.Errorf("Go stores\n%s\nand SQL\n%s", fromGo, fromSQL)
	}

	operator := recurring.Store{DB: readcommitted.DB{Pool: env.Pool}, Schema: outbox.DefaultSchema}
	if _, err := operator.Pause(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	r.Cron = "@monthly"
	setRecurring(t, box, r)
	if !scan[bool](t, env, `select cron = '@monthly' and paused and check_at is null from mesh.recurring`) {
		t.Errorf("a paused schedule has become %s", scan[string](t, env, row))
	}
}

func TestScheduleCountsFromTheCall(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	for _, cron := range []string{"@daily", "@weekly"} {
		tx := beginRecurringTx(t, env)
		before := scan[time.Time](t, env, `select clock_timestamp()`)
		err := outbox.New(nil).SetRecurring(t.Context(), tx, outbox.Recurring{Name: "job", Cron: cron, Event: fixture.Tick.New("1", 1)})
		if err := errors.Join(err, tx.Commit(t.Context())); err != nil {
			t.Fatal(err)
		}
		if since := scan[time.Time](t, env, `select since from mesh.recurring`); since.Before(before) {
			t.Errorf("%s counts from its transaction's start", cron)
		}
	}
}

//test:slow
func TestTenThousandSchedulesThatAreDueAtOnce(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box, cron := outbox.New(env.Pool), farCron()
	const customers = 10_000
	err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) (err error) {
		for i := 0; i < customers && err == nil; i++ {
			id := fmt.Sprint(i)
			err = box.SetRecurring(ctx, tx, outbox.Recurring{Name: "invoice:" + id, Cron: cron, Event: fixture.Tick.For("billing").New(id, i)})
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	exec(t, env, threeDaysPass)
	// An open transaction holds more schedules than the relay takes at once, and others are removed while it works.
	held := beginRecurringTx(t, env)
	for i := range 300 {
		if _, err := box.RemoveRecurring(t.Context(), held, fmt.Sprint("invoice:", i)); err != nil {
			t.Fatal(err)
		}
	}
	env.Relay(outbox.RelayConfig{})
	for i := 300; i < customers; i += 50 {
		removeRecurring(t, box, fmt.Sprint("invoice:", i))
	}
	env.AwaitCount(outbox.StatusPending, customers-300)
	if err := held.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusPending, customers)
	if n := scan[int](t, env, `select count(distinct aggregate_id) from mesh.outbox`); n != customers {
		t.Errorf("%d customers have an event, want %d", n, customers)
	}
}

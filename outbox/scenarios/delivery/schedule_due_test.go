//go:build full

package delivery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// keyedEvents are n events with the keys prefix1, prefix2 and so on.
func keyedEvents(prefix string, n int, at time.Time) (events []mesh.Event, keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i+1))
		events = append(events, eventAt(keys[i], at))
	}
	return events, keys
}

// holdKeys writes events in a transaction that stays open.
func holdKeys(t *testing.T, e *meshtest.Env, events []mesh.Event) pgx.Tx {
	t.Helper()
	tx, err := e.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	if _, err := outbox.New(nil).Write(t.Context(), tx, events...); err != nil {
		t.Fatal(err)
	}
	return tx
}

func scheduledValue[T any](t *testing.T, e *meshtest.Env, statement string, args ...any) (value T) {
	t.Helper()
	if err := e.Pool.QueryRow(t.Context(), statement, args...).Scan(&value); err != nil {
		t.Fatal(err)
	}
	return value
}

func expectOutboxKeys(t *testing.T, e *meshtest.Env, want []string) {
	t.Helper()
	e.AwaitCount(outbox.StatusPending, len(want))
	if got := scheduledValue[[]string](t, e, `select array_agg(idempotency_key order by seq) from mesh.outbox`); !slices.Equal(got, want) {
		t.Errorf("the outbox has %v, want %v", got, want)
	}
}

//test:slow
func TestOpenTransactionDelaysOnlyTheDueEventsWhoseKeysItWrote(t *testing.T) {
	t.Parallel()
	e, past := meshtest.New(t), time.Now().Add(-time.Hour)
	held, _ := keyedEvents("held", 600, past) // more than a batch
	free, freeKeys := keyedEvents("free", 30, past)
	for i := range free {
		e.Write(append(held[20*i:20*i+20:20*i+20], free[i])...)
	}
	twins, _ := keyedEvents("held", 600, time.Time{})
	commits, rollsBack := holdKeys(t, e, twins[:450]), holdKeys(t, e, twins[450:])
	e.Relay(outbox.RelayConfig{})
	expectOutboxKeys(t, e, freeKeys)

	if err := rollsBack.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	e.AwaitCount(outbox.StatusPending, 30+150)
	if err := commits.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the twins to be dropped", func() bool { return scheduledValue[int](t, e, `select count(*) from mesh.scheduled`) == 0 })
	if n := e.Count(outbox.StatusPending); n != 630 {
		t.Errorf("the outbox has %d events, want 630", n)
	}
}

func TestEqualTimesKeepTheOrderOfWriting(t *testing.T) {
	t.Parallel()
	e, at := meshtest.New(t), time.Now().Add(-time.Hour).Truncate(time.Second)
	_, want := keyedEvents("sql", 520, at) // more than a batch
	scheduledValue[int](t, e, `select count(mesh.schedule($1, 'reminders', 'due', 'order', 'O-1', '{}', idempotency_key => 'sql' || i))
		from generate_series(1, 520) i`, at)
	events, keys := keyedEvents("go", 20, at)
	for i := range events {
		events[i].ID = uuid.NewString()
	}
	e.Write(events[:10]...)
	for _, event := range events[10:] {
		e.Write(event)
	}
	e.Write(eventAt("earlier", at.Add(-time.Second)))
	if err := outbox.DefaultSchema.Reschedule(t.Context(), e.Pool, "sql1", at); err != nil { // moves the row within the table
		t.Fatal(err)
	}
	e.Relay(outbox.RelayConfig{})
	expectOutboxKeys(t, e, slices.Concat([]string{"earlier"}, want, keys))
}

//test:slow
func TestDueEventsWithTakenKeysKeepTheirTimeAndStarveNobody(t *testing.T) {
	t.Parallel()
	e, at := meshtest.New(t), time.Now().Add(-time.Hour).Truncate(time.Second)
	blocked, _ := keyedEvents("k", 1100, at)
	others, _ := keyedEvents("k", 1100, time.Time{})
	for i := range others {
		others[i].Consumer = "billing"
	}
	e.Write(append(blocked, eventAt("free", at.Add(time.Minute)))...)
	e.Write(others...)
	e.Relay(outbox.RelayConfig{})
	e.AwaitCount(outbox.StatusPending, 1101)
	if n := scheduledValue[int](t, e, `select count(*) from mesh.scheduled where not_before = $1`, at); n != 1100 {
		t.Fatalf("%d of 1100 events kept their time", n)
	}
	scheduledValue[int](t, e, `delete from mesh.outbox where idempotency_key = 'k1' returning 1`)
	meshtest.Await(t, "the event whose key is free again", func() bool {
		return scheduledValue[bool](t, e, `select exists (select from mesh.outbox where idempotency_key = 'k1' and consumer = 'reminders')`)
	})
}

// A wait for a lock on the table says nothing about a key, so no event may lose its place by it.
func TestLockedOutboxKeepsTheOrderOfDueEvents(t *testing.T) {
	t.Parallel()
	e := meshtest.New(t)
	events, keys := keyedEvents("k", 200, time.Now().Add(time.Hour))
	e.Write(events...)
	e.Write(eventAt("first", time.Now().Add(-2*time.Hour)))
	e.Relay(outbox.RelayConfig{})
	e.AwaitCount(outbox.StatusPending, 1)
	tx := holdKeys(t, e, nil)
	if _, err := tx.Exec(t.Context(), `lock table mesh.outbox in share mode`); err != nil {
		t.Fatal(err)
	}
	scheduledValue[int](t, e, `with due as (update mesh.scheduled set not_before = now()) select 1`)
	meshtest.Await(t, "the relay to try", func() bool {
		return scheduledValue[bool](t, e, `select exists (select from mesh.scheduled where xmax::text <> '0')`)
	})
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	expectOutboxKeys(t, e, append([]string{"first"}, keys...))
}

//test:slow
func TestEventsScheduledAtSchema13StayFirstAndOldGrantsSuffice(t *testing.T) {
	t.Parallel()
	e, at := meshtest.New(t), time.Now().Add(-time.Hour).Truncate(time.Second)
	owner := connect(t, e.Pool.Config().ConnString())
	role := "app_" + owner.Config().Database
	run := func(sql string) {
		t.Helper()
		if _, err := owner.Exec(context.Background(), strings.ReplaceAll(sql, "ROLE", role)); err != nil {
			t.Fatal(err)
		}
	}
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), owner, 13, false); err != nil {
		t.Fatal(err)
	}
	run(`create role ROLE; grant usage on schema mesh to ROLE; grant select on mesh.meta to ROLE; grant select, insert on mesh.outbox to ROLE;
		grant select, insert, update, delete on mesh.scheduled to ROLE; grant select on all sequences in schema mesh to ROLE`)
	t.Cleanup(func() { run(`drop owned by ROLE; drop role ROLE`) })
	for _, n := range []int{2, 1, 3} { // stored events keep the order of their ids
		run(fmt.Sprintf(`select mesh.schedule('%s', 'reminders', 'due', 'order', 'O-1', '{}', idempotency_key => 'old%d', id => 'ffffffff-0000-7000-8000-00000000000%[2]d')`,
			at.Format(time.RFC3339), n))
	}
	fixture.Migrate(t, owner)

	app := meshtest.WithPool(t, pgtest.Reopen(t, e.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = role }))
	app.Write(eventAt("new", at))
	scheduledValue[int](t, app, `select last_value from mesh.scheduled_write_order_seq`) // as pg_dump does
	e.Relay(outbox.RelayConfig{})
	expectOutboxKeys(t, e, []string{"old1", "old2", "old3", "new"})
}

//go:build full

package topiclog_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/outbox/store"
	"jetmesh/outbox"
)

// onOwnServer returns an env on a Postgres server of its own, because another test's open write transaction would keep
// the floor from rising.
func onOwnServer(t *testing.T) *env {
	t.Helper()
	_, nc := natstest.Start(t)
	return envOf(t, meshtest.On(t, meshtest.NewPostgres(t).Pool, nc))
}

// number publishes events, and waits until they have positions.
func (e *env) number(eventType string, from, to int) {
	e.t.Helper()
	e.publish(eventType, from, to)
	e.exec(e.Pool, `select pg_notify('mesh_outbox', $1)`, store.PublishedNotice)
	await(e, true, `select position is not null from mesh.topic_event where idempotency_key = $1::text || '-' || $2::int`, eventType, to)
}

// raiseFloor publishes 1,000 events from the given one on, in enough steps for the floor to rise.
func (e *env) raiseFloor(eventType string, from int) {
	e.t.Helper()
	for n := from; n < from+1000; n += 250 {
		e.number(eventType, n, n+249)
	}
}

func (e *env) beginWith(query string) pgx.Tx {
	e.t.Helper()
	conn, err := pgx.ConnectConfig(e.t.Context(), e.Pool.Config().ConnConfig)
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { conn.Close(context.Background()) })
	tx, err := conn.BeginTx(e.t.Context(), pgx.TxOptions{BeginQuery: query})
	if err != nil {
		e.t.Fatal(err)
	}
	return tx
}

func TestNumberingSkipsTheEventsThatAnOldSnapshotKeepsInTheIndex(t *testing.T) {
	t.Parallel()
	const old, steps = 10_000, 100
	e := onOwnServer(t)
	snapshot := e.beginWith(`begin isolation level repeatable read; select 1`)
	_, stop := e.Relay(outbox.RelayConfig{PollInterval: time.Minute})
	e.number("a", 1, old-2000)
	e.raiseFloor("a", old-1999)
	e.raiseFloor("a", old-999)
	for n := old + 1; n <= old+steps; n++ {
		e.number("a", n, n)
	}
	stop()
	snapshot.Conn().Close(t.Context())
	e.TableScans("topic_event") // waits for the statistics
	if read := scan[int](e, `select idx_tup_read from pg_stat_user_indexes where indexrelname = 'topic_event_new'`); read > old*steps {
		t.Errorf("%d index entries were read in %d steps, want far fewer than %d in each", read, steps, old)
	}
}

func TestFloorLosesNoEventAndKeepsTheOrder(t *testing.T) {
	t.Parallel()
	e := onOwnServer(t)
	e.relay()
	order := `select string_agg(idempotency_key, ' ' order by position) from mesh.topic_event where event_type = $1`

	late := e.beginWith(`begin; select mesh.publish('late', 'order', 'O-2', '1', idempotency_key => 'late-1')`)
	e.raiseFloor("a", 1)
	e.publishIn(late, "late", 2, 2)
	e.exec(late, `select pg_notify('mesh_outbox', $1)`, store.PublishedNotice)
	if err := late.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	e.number("late", 3, 3)
	await(e, "late-1 late-2 late-3", order, "late")

	e.raiseFloor("a", 1001)
	e.exec(e.Pool, `truncate mesh.topic_event restart identity`)
	e.number("restarted", 1, 2500)
	await(e, 0, `select count(*) from (select seq < lag(seq) over (order by position) as swapped from mesh.topic_event) e where swapped`)

	e.exec(e.Pool, `select setval('mesh.topic_event_seq_seq', 1)`)
	e.number("set-back", 1, 1)
}

func TestNumberingReadsATypesRowOnceForAllItsEvents(t *testing.T) {
	t.Parallel()
	const events = 3000
	e := newEnv(t)
	e.publish("a", 1, events)
	stop := e.relay()
	e.awaitNumbered()
	stop()
	e.TableScans("topic") // waits for the statistics
	if n := scan[int](e, `select idx_scan + seq_scan from pg_stat_user_tables where relname = 'topic'`); n > events/2 {
		t.Errorf("table topic was read %d times for %d events", n, events)
	}
}

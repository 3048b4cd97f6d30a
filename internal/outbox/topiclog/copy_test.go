package topiclog_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/subscribers"
)

func (e *env) begin() pgx.Tx {
	e.t.Helper()
	tx, err := e.Pool.Begin(e.t.Context())
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	return tx
}

func (e *env) commit(tx pgx.Tx) {
	e.t.Helper()
	if err := tx.Commit(e.t.Context()); err != nil {
		e.t.Fatal(err)
	}
}

func TestHistoryThenLiveEventsArriveInOrderAcrossTypes(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	e.publish("a", 1, 600)
	e.publish("b", 601, 610)
	e.publish("other", 1, 3)
	e.publish("a", 611, 620)
	e.awaitNumbered()
	j := e.handle("late", "a", "b")
	e.subscribe("late", oldest, "a", "b")
	for n := 621; n <= 720; n++ {
		e.publish([]string{"a", "b"}[n%2], n, n)
	}
	j.expect(t, span(1, 720))
	r := e.awaitReport("no lag", func(r subscribers.Report) bool { return len(r.Consumers) == 0 && r.Types["b"].Published == 60 })
	if got := r.Types["other"]; got.Published != 3 || got.Kept != 3 || got.Retention != 7*24*time.Hour {
		t.Errorf("the type without subscribers is reported as %+v, want 3 events kept for 7 days", got)
	}
	await(e, true, `select bool_and(ordinal = n) from (select ordinal, row_number() over (partition by event_type order by position) n from mesh.topic_event) e`)
}

func TestStartIncludesATransactionThatWasOpen(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	open := e.begin()
	e.publishIn(open, "a", 100, 100)
	e.publish("a", 1, 37)
	e.awaitNumbered()
	start := scan[time.Time](e, `select clock_timestamp()`)
	e.publish("a", 38, 40)
	e.awaitNumbered()
	j := e.handle("mail", "a")
	e.subscribe("mail", start, "a")
	e.subscribe("future", start.Add(time.Hour), "a")
	j.expect(t, span(38, 40))
	e.awaitSynced()
	e.commit(open)
	j.expect(t, []int{38, 39, 40, 100})
	await(e, 41, `select place from mesh.topic_subscriber where consumer = 'future'`)
	await(e, 0, copiesOf, "future")
}

//go:build full

package delivery

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func eventAt(key string, at time.Time) mesh.Event {
	e := meshtest.Event("reminders")
	e.IdempotencyKey = key
	e.NotBefore = at
	e.Headers = map[string]string{"tenant": "t1"}
	return e
}

func scheduledKeys(t *testing.T, e *meshtest.Env) string {
	t.Helper()
	var keys []string
	for cursor := ""; ; {
		page, err := operator.DefaultSchema.ListScheduled(t.Context(), e.Pool, operator.ScheduledFilter{Consumer: "reminders"}, 2, cursor)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range page.Items {
			keys = append(keys, r.IdempotencyKey)
		}
		cursor = page.NextCursor
		if cursor == "" {
			return strings.Join(keys, " ")
		}
	}
}

func TestScheduledEventsEnterTheOutboxAtTheirTime(t *testing.T) {
	t.Parallel()
	e, ctx := meshtest.New(t), t.Context()
	past, soon, far := time.Now().Add(-time.Hour), time.Now().Add(time.Second), time.Now().Add(time.Hour)
	w := e.Write(eventAt("soon", soon), eventAt("held", past), eventAt("far", far), eventAt("cancelled", past), eventAt("twin", past), eventAt("taken", past))
	other := eventAt("taken", time.Time{})
	other.Type = "other"
	e.Write(eventAt("twin", time.Time{}), other)
	tx, err := e.Pool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(context.Background())
	if err := errors.Join(outbox.New(nil).Cancel(ctx, tx, "held"), outbox.DefaultSchema.Cancel(ctx, e.Pool, w[3].Row.ID)); err != nil {
		t.Fatal(err)
	}
	e.Handle(mesh.Handle(mesh.RawRoute("reminders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	e.Relay(outbox.RelayConfig{PollInterval: 10 * time.Minute})

	e.AwaitCount(outbox.StatusDispatched, 3)
	if row, _ := e.Row(w[0].Row.ID); row.CreatedAt.Before(soon) || row.Headers["tenant"] != "t1" || !slices.Equal(row.Payload, w[0].Row.Payload) {
		t.Errorf("scheduled for %s, it became %+v", soon, row)
	}
	if got := scheduledKeys(t, e); got != "held taken far" {
		t.Errorf("still scheduled: %s", got)
	}
	if err := outbox.DefaultSchema.Cancel(ctx, e.Pool, "soon"); !errors.Is(err, outbox.ErrNotScheduled) {
		t.Errorf("a late cancel returned %v", err)
	}
	if err := errors.Join(tx.Rollback(ctx), outbox.DefaultSchema.Reschedule(ctx, e.Pool, "far", past)); err != nil {
		t.Fatal(err)
	}
	e.AwaitCount(outbox.StatusDispatched, 5)
	if got := scheduledKeys(t, e); got != "taken" {
		t.Errorf("still scheduled: %s", got)
	}
}

func TestScheduledEventsFollowTheRulesOfWrite(t *testing.T) {
	t.Parallel()
	e, ctx := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate)), t.Context()
	at := time.Now().Add(time.Hour).Truncate(time.Second)
	first := e.Write(eventAt("a", at), eventAt("now", time.Time{}))
	if first[0].Row.Status != outbox.StatusScheduled || first[1].Row.Status != outbox.StatusPending {
		t.Errorf("written: %+v; want one scheduled and one pending event", first)
	}
	db := stdlib.OpenDBFromPool(e.Pool)
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	again, err := outbox.NewSQL(nil).Write(ctx, tx, eventAt("a", at.Add(time.Hour)), eventAt("now", at), eventAt("b", at))
	if err := errors.Join(err, tx.Commit()); err != nil {
		t.Fatal(err)
	}
	if !again[0].Existed || again[0].Differs || !again[0].Row.NotBefore.Equal(at) || again[1].Row.ID != first[1].Row.ID || again[2].Existed {
		t.Errorf("written again: %+v; want the first two to exist unchanged, and the third to be new", again)
	}

	large, taken := eventAt("large", at), eventAt("a", at)
	large.ContentType = "text/plain"
	large.Payload = make([]byte, 1<<20)
	taken.Type = "other"
	for want, events := range map[string][]mesh.Event{"payload": {eventAt("x", time.Time{}), eventAt("y", at), large}, "belongs to": {taken}, "notBefore": {eventAt("z", at.AddDate(300, 0, 0))}} {
		if err := pgx.BeginFunc(ctx, e.Pool, func(tx pgx.Tx) error {
			if _, err := outbox.New(nil).Write(ctx, tx, events...); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("want an error with %q, got %v", want, err)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range [][3]string{{"c", "order.created", `"existed": false`}, {"a", "order.created", first[0].Row.ID}, {"now", "order.created", first[1].Row.ID},
		{"a", "other", "belongs to"}, {"d", "no type", "eventType"}} {
		var got string
		if err := e.Pool.QueryRow(ctx, `select mesh.schedule(now() + interval '1 day', 'reminders', $2, 'order', 'O-1', '{}', idempotency_key => $1)::text`, c[0], c[1]).Scan(&got); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c[2]) {
			t.Errorf("mesh.schedule %q: %s", c, got)
		}
	}
	if got, pending := scheduledKeys(t, e), e.Count(outbox.StatusPending); got != "a b c" || pending != 1 {
		t.Errorf("scheduled: %s; in the outbox: %d", got, pending)
	}
}

// A relay's user needs the right to insert events only for scheduled ones, and so may lack it.
//
//test:slow
func TestScheduledEventsWaitForARelayWithoutTheGrant(t *testing.T) {
	t.Parallel()
	e, ctx := meshtest.New(t), t.Context()
	owner := connect(t, e.Pool.Config().ConnString())
	role := "relay_" + owner.Config().Database
	run := func(sql string) {
		t.Helper()
		if _, err := owner.Exec(context.Background(), strings.ReplaceAll(sql, "ROLE", role)); err != nil {
			t.Fatal(err)
		}
	}
	if err := outbox.DefaultSchema.MigrateDown(ctx, owner, 3, false); err != nil {
		t.Fatal(err)
	}
	run(`create role ROLE; grant usage on schema mesh to ROLE; grant all on all sequences in schema mesh to ROLE;
		grant select, insert, update, delete on all tables in schema mesh to ROLE; revoke insert on mesh.outbox from ROLE`)
	t.Cleanup(func() { run(`drop owned by ROLE; drop role ROLE`) })
	fixture.Migrate(t, owner)
	run(`revoke insert on mesh.outbox from ROLE`) // the migration has granted it for taps

	fails := eventAt("fails", time.Time{})
	fails.AggregateID = "another" // or it would hold the due event
	w := e.Write(eventAt("due", time.Now().Add(-time.Hour)), eventAt("works", time.Time{}), fails)
	e.Handle(mesh.Handle(mesh.RawRoute("reminders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.IdempotencyKey == "fails" {
			return mesh.Permanent(errors.New("no such cart"))
		}
		return nil
	}))
	relay := *e
	relay.Pool = pgtest.Reopen(t, e.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = role })
	relay.Relay(outbox.RelayConfig{})
	e.AwaitStatus(w[1].Row.ID, outbox.StatusDispatched)
	e.AwaitStatus(w[2].Row.ID, outbox.StatusFailed)
	if got := scheduledKeys(t, e); got != "due" {
		t.Errorf("still scheduled: %q", got)
	}
	run(`grant insert on mesh.outbox to ROLE`)
	e.AwaitCount(outbox.StatusDispatched, 2)
}

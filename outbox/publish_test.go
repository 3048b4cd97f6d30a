//go:build full

package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

type placedOrder struct{ N int }

var placedTopic = mesh.Topic[placedOrder]{Type: "order.placed", AggregateType: "order"}

func placedEvent(key string, n int) mesh.Event {
	e := placedTopic.New("O-1", placedOrder{n})
	e.IdempotencyKey = key
	return e
}

// requireText fails the test unless the query's one value, or its error, contains want.
func requireText(t *testing.T, db operator.Querier, query, want string) {
	t.Helper()
	rows, _ := db.Query(t.Context(), query)
	got, err := pgx.CollectOneRow(rows, pgx.RowTo[string])
	if err != nil {
		got = err.Error()
	}
	if !strings.Contains(got, want) {
		t.Fatalf("%s: got %s, want %s", query, got, want)
	}
}

func publishWith(ctx context.Context, tx writer, events ...mesh.Event) ([]outbox.Written, error) {
	if tx, ok := tx.(sqlWriter); ok {
		return outbox.NewSQL(nil).Publish(ctx, tx.Tx, events...)
	}
	return outbox.New(nil).Publish(ctx, tx.(pgxWriter).tx, events...)
}

func TestPublishInsertsOneRowAndKnowsItsKeys(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		ctx, later := t.Context(), placedEvent("later", 4)
		later.NotBefore = time.Now().Add(time.Hour)
		w.write(fixture.Keyed("a")) // the outbox has keys of its own
		tx := w.begin()
		var ids []string
		for _, events := range [][]mesh.Event{{placedEvent("a", 1)}, {placedEvent("b", 2), placedEvent("", 3)}, {later, placedEvent("c", 5)}} {
			var before int64
			if w.statements != nil {
				before = w.statements.Load()
			}
			written, err := publishWith(ctx, tx, events...)
			requireNoError(t, err)
			if w.statements != nil && w.statements.Load()-before != 1 {
				t.Errorf("%d events took %d statements, want 1", len(events), w.statements.Load()-before)
			}
			for _, one := range written {
				ids = append(ids, one.Row.ID)
				if one.Existed {
					t.Errorf("got %+v, want a new event", one)
				}
			}
		}
		again, err := publishWith(ctx, tx, placedEvent("a", 1), placedEvent("b", 9), later)
		requireNoError(t, err)
		for i, want := range []string{ids[0] + " pending true false", ids[1] + " pending true true", ids[3] + " scheduled true false"} {
			if got := fmt.Sprint(again[i].Row.ID, " ", again[i].Row.Status, " ", again[i].Existed, again[i].Differs); got != want {
				t.Errorf("repeat %d: got %s, want %s", i, got, want)
			}
		}
		other := placedEvent("a", 1)
		other.Type = "order.paid"
		if _, err := publishWith(ctx, tx, other); !errors.As(err, new(*outbox.TakenError)) {
			t.Errorf("another type's key: got %v, want a TakenError", err)
		}
		requireNoError(t, tx.Commit())

		tx = w.begin()
		_, err = publishWith(ctx, tx, placedEvent("rolled-back", 6))
		requireNoError(t, errors.Join(err, tx.Rollback()))
		requireText(t, w.pool, `select string_agg(convert_from(payload, 'UTF8'), '' order by seq) || '.' from mesh.topic_event`, `{"N":1}{"N":2}{"N":3}{"N":5}.`)
		requireText(t, w.pool, `select (select count(*) from mesh.outbox) || ' ' || (select count(*) from mesh.scheduled)`, "1 0")
	})
}

func TestTopicPublishesOrWritesItsJSON(t *testing.T) {
	t.Parallel()
	ctx, pool := t.Context(), pgtest.Pool(t, meshtest.Migrate)
	db := stdlib.OpenDB(*pool.Config().ConnConfig)
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	requireNoError(t, err)
	_, err = outbox.NewSQL(nil).Publish(mesh.WithTraceID(ctx, "t-1"), tx, placedTopic.New("O-1", placedOrder{1}))
	requireNoError(t, errors.Join(err, tx.Commit()))
	requireText(t, pool, `select concat_ws(' ', event_type, aggregate_type, aggregate_id, convert_from(payload, 'UTF8'), trace_id) from mesh.topic_event`,
		`order.placed order O-1 {"N":1} t-1`)

	e := placedTopic.For("billing").New("O-2", placedOrder{2})
	meshtest.WithPool(t, pool).Write(e)
	requireText(t, pool, `select consumer || convert_from(payload, 'UTF8') from mesh.outbox`, `billing{"N":2}`)

	open := fixture.Begin(t, pool)
	if _, err := outbox.New(nil).Publish(ctx, open, e); err == nil || !strings.Contains(err.Error(), "use Write") {
		t.Errorf("an event with a consumer: got %v, want a refusal", err)
	}
	if _, err := outbox.New(nil).Publish(ctx, open, mesh.Topic[func()]{Type: "t", AggregateType: "a"}.New("1", nil)); err == nil || !strings.Contains(err.Error(), "encode") {
		t.Errorf("a payload without JSON: got %v, want an encoding error", err)
	}
}

func TestPublishIsDurableAndWakesTheRelay(t *testing.T) {
	t.Parallel()
	ctx, pool := t.Context(), pgtest.Pool(t, meshtest.Migrate)
	listener := connect(t, pool.Config().ConnString())
	_, err := listener.Exec(ctx, `update mesh.meta set relay_asleep = true; listen mesh_outbox`)
	requireNoError(t, err)
	inGo := func(tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(ctx, tx, placedTopic.New("O-1", placedOrder{1}))
		return err
	}
	inSQL := func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `select mesh.publish('order.placed', 'order', 'O-1', '{}')`)
		return err
	}
	durably := func(publish func(pgx.Tx) error) func(pgx.Tx) error {
		return func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `set local synchronous_commit = off`)
			requireNoError(t, errors.Join(err, publish(tx)))
			requireText(t, tx, `show synchronous_commit`, "local")
			return nil
		}
	}
	for name, commit := range map[string]func() error{
		"Publish": func() error { return pgx.BeginFunc(ctx, pool, durably(inGo)) },
		"InTx": func() error {
			return outbox.New(pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error { return durably(inGo)(tx) })
		},
		"mesh.publish": func() error { return pgx.BeginFunc(ctx, pool, durably(inSQL)) },
	} {
		requireNoError(t, commit())
		waiting, cancel := context.WithTimeout(ctx, meshtest.Patience)
		n, err := listener.WaitForNotification(waiting)
		cancel()
		if err != nil || n.Payload != "published" {
			t.Fatalf("%s: got %v, %v; want a notification about a published event", name, n, err)
		}
	}
}

func publishInGo(ctx context.Context, tx pgx.Tx, e mesh.Event) (writeResult, error) {
	w, err := outbox.New(nil).Publish(ctx, tx, e)
	if err != nil {
		return writeResult{}, err
	}
	return writeResult{w[0].Row.ID, w[0].Existed, w[0].Differs}, nil
}

func publishByFunction(ctx context.Context, tx pgx.Tx, e mesh.Event) (r writeResult, err error) {
	orNull := func(t time.Time) *time.Time {
		if t.IsZero() {
			return nil
		}
		return &t
	}
	err = tx.QueryRow(ctx, `select mesh.publish($1, $2, $3, $4::bytea, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14)`, e.Type, e.AggregateType, e.AggregateID,
		e.Payload, e.IdempotencyKey, e.Headers, e.ContentType, e.TraceID, e.TraceParent, e.TraceState, e.MaxRetries, orNull(e.Time), e.ID, orNull(e.NotBefore)).Scan(&r)
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && (pg.Code == pgerrcode.InvalidParameterValue || pg.Code == pgerrcode.UniqueViolation) {
		err = errors.New(pg.Message)
	}
	return r, err
}

// fillToLimit gives e a payload with which its largest copy exceeds the default max_payload by excess bytes.
func fillToLimit(e *mesh.Event, excess int) {
	e.ContentType = "text/plain"
	e.Payload = nil
	largest := *e
	largest.Consumer = strings.Repeat("c", 64)
	largest.IdempotencyKey = strings.Repeat("k", 128)
	largest.Headers = map[string]string{mesh.PublishedIDHeader: e.ID}
	e.Payload = make([]byte, mesh.DefaultMaxPayload-largest.NeededMaxPayload()+excess)
}

// Each case is published both ways. Result and row, or the error's text, must be the same.
func TestPublishFunctionFollowsTheRulesOfPublish(t *testing.T) {
	t.Parallel()
	type event = mesh.Event
	ctx, pool := t.Context(), pgtest.Pool(t, meshtest.Migrate)
	base, tomorrow := placedEvent("", 1), time.Now().Add(24*time.Hour).Truncate(time.Second)
	base.TraceID = "t-1"
	known, waiting := placedEvent("known", 1), placedEvent("waiting", 1)
	known.ID = uuid.NewString()
	waiting.NotBefore = tomorrow
	requireNoError(t, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(ctx, tx, known, waiting)
		return err
	}))
	headers := func(n int) func(*event) {
		return func(e *event) {
			e.Headers = map[string]string{}
			for i := range n {
				e.Headers[fmt.Sprint("h", i)] = ""
			}
		}
	}
	const published = "Existed:false"
	for i, c := range []struct {
		want   string
		change func(*event)
	}{
		{published, func(*event) {}},
		{published, func(e *event) {
			e.IdempotencyKey = "k"
			e.MaxRetries = mesh.NoRetries
			e.Headers = map[string]string{"X-Shop": "ä"}
			e.Time = time.UnixMilli(1_700_000_000_120)
			e.TraceParent = "00-" + strings.Repeat("a", 32) + "-" + strings.Repeat("b", 16) + "-01"
			e.TraceState = "a=b"
		}},
		{"aggregateId is empty", func(e *event) { *e = event{ID: e.ID} }},
		{"eventType must", func(e *event) { e.Type = "a.*" }},
		{"U+0020", func(e *event) { e.IdempotencyKey = "a b" }},
		{"maxRetries must", func(e *event) { e.MaxRetries = 1001 }},
		{"not valid JSON", func(e *event) { e.Payload = []byte("{") }},
		{published, headers(63)},
		{"limit of 63", headers(64)},
		{"of the mesh itself", func(e *event) { e.Headers = map[string]string{"Nats-Rollup": "all"} }},
		{published, func(e *event) { fillToLimit(e, 0) }},
		{"payload takes", func(e *event) { fillToLimit(e, 1) }},
		{"payload takes", func(e *event) { e.NotBefore = tomorrow; fillToLimit(e, 1) }},
		{"Existed:true Differs:false", func(e *event) { e.IdempotencyKey = "known" }},
		{"Existed:true Differs:true", func(e *event) {
			e.ID = known.ID
			e.Payload = []byte("1")
		}},
		{"a key of its own", func(e *event) {
			e.IdempotencyKey = "known"
			e.Type = "other"
		}},
		{"leave the id out", func(e *event) {
			e.ID = known.ID
			e.Type = "other"
		}},
		{`"not_before"`, func(e *event) { e.NotBefore = tomorrow }},
		{"notBefore is in the year 2200", func(e *event) { e.NotBefore = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC) }},
		{"Existed:true", func(e *event) {
			e.IdempotencyKey = "known"
			e.NotBefore = tomorrow
		}},
		{"Existed:true", func(e *event) {
			e.IdempotencyKey = "waiting"
			e.NotBefore = tomorrow
		}},
		{"a key of its own", func(e *event) {
			e.IdempotencyKey = "waiting"
			e.NotBefore = tomorrow
			e.Type = "other"
		}},
	} {
		e := base
		e.ID = uuid.NewString()
		c.change(&e)
		outcome := func(publish func(context.Context, pgx.Tx, event) (writeResult, error)) string {
			tx := fixture.Begin(t, pool)
			defer tx.Rollback(ctx)
			r, err := publish(ctx, tx, e)
			if err != nil {
				return err.Error()
			}
			var row string
			requireNoError(t, tx.QueryRow(ctx, `select (r - '{seq,write_order,created_at}'::text[])::text from (select to_jsonb(e) from mesh.topic_event e where id = $1
				union all select to_jsonb(s) from mesh.topic_scheduled s where id = $1) found (r)`, r.ID).Scan(&row))
			return fmt.Sprintf("%+v %s", r, row)
		}
		if inGo, inSQL := outcome(publishInGo), outcome(publishByFunction); inGo != inSQL || !strings.Contains(inSQL, c.want) {
			t.Errorf("case %d, want %q\n Go: %.900s\nSQL: %.900s", i, c.want, inGo, inSQL)
		}
	}
	base.ID = uuid.NewString()
	base.Headers = map[string]string{"Jetmesh-Event-Id": "x"} // Go leaves it out, so that a handler can pass on its headers
	tx := fixture.Begin(t, pool)
	defer tx.Rollback(ctx)
	if _, err := publishByFunction(ctx, tx, base); err == nil || !strings.Contains(err.Error(), "of the mesh itself") {
		t.Errorf("with the header of a copy, the function returns %v", err)
	}
}

// writerGrants are the grants of a service that uses no topics.
const writerGrants = `create role %[1]s; grant usage on schema shop to %[1]s; grant select on shop.meta to %[1]s;
	grant select, insert on shop.outbox to %[1]s; grant select, insert, update, delete on shop.scheduled to %[1]s`

//test:slow
func TestMigrationGrantsPublishingToWriters(t *testing.T) {
	t.Parallel()
	ctx, conn, schema := t.Context(), connect(t, pgtest.URL(t, nil)), outbox.Schema("shop")
	run := func(sql string) { t.Helper(); _, err := conn.Exec(ctx, sql); requireNoError(t, err) }
	upgraded, granted := "upgraded_"+uuid.NewString()[:8], "granted_"+uuid.NewString()[:8]
	requireNoError(t, errors.Join(schema.Migrate(ctx, conn), schema.MigrateDown(ctx, conn, 21, false)))
	requireText(t, conn, `select count(*)::text from pg_proc where proname = 'publish'`, "0")
	run(fmt.Sprintf(writerGrants, upgraded) + `; select shop.schedule(now() + interval '1 day', 'c', 't', 'a', '1', '{}', idempotency_key => 'stored')`)
	withoutTopics := func() {
		t.Helper()
		if page, err := operator.Schema(schema).ListScheduled(ctx, conn, operator.ScheduledFilter{}, 0, ""); err != nil || len(page.Items) != 1 {
			t.Fatalf("got %d scheduled events, %v; want the written one", len(page.Items), err)
		}
		if err := schema.Cancel(ctx, conn, "unknown"); !errors.Is(err, outbox.ErrNotScheduled) {
			t.Fatalf("got %v, want ErrNotScheduled", err)
		}
	}
	requireNoError(t, schema.Migrate(ctx, conn))
	run(fmt.Sprintf(writerGrants, granted) + `; set role ` + granted)
	withoutTopics() // the role may not use them
	publish := func(tx pgx.Tx) error {
		_, err := outbox.New(nil).WithSchema(schema).Publish(ctx, tx, placedTopic.New("O-1", placedOrder{1}))
		return err
	}
	if err := pgx.BeginFunc(ctx, conn, publish); err == nil || !strings.Contains(err.Error(), "the role needs") {
		t.Errorf("without grants: got %v, want them named", err)
	}

	run(`set role ` + upgraded + `; set search_path = ''; set standard_conforming_strings = off`)
	requireNoError(t, pgx.BeginFunc(ctx, conn, publish))
	requireText(t, conn, `select shop.publish('t', 'a', '1', '{}', idempotency_key => 'k')::text`, `"existed": false`)
	for _, payload := range []string{`'{}'`, `'{}'::varchar`, `'{}'::json`, `jsonb_build_object()`, `'{}'::bytea`} {
		requireText(t, conn, `select shop.publish('t', 'a', '1', `+payload+`, idempotency_key => 'k')::text`, `"differs": false, "existed": true`)
	}
	requireText(t, conn, `select shop.publish('t', 'a', '1', '{}', headers => '[]')`, "headers must be a JSON object")
	requireText(t, conn, `select shop.publish('t', 'a', '1', '{}', not_before => 'infinity')`, "outside 1970 to 2199")
	requireText(t, conn, `select shop.publish('t', 'a', '1', '{}', idempotency_key => 'later', not_before => now() + interval '1 day')::text`, `"existed": false`)
	requireNoError(t, errors.Join(schema.Reschedule(ctx, conn, "later", time.Now()), schema.Cancel(ctx, conn, "later")))
}

func TestScheduledPublishesAreListedMovedAndCancelled(t *testing.T) {
	t.Parallel()
	ctx, pool, now := t.Context(), pgtest.Pool(t, meshtest.Migrate), time.Now()
	first, second, third := placedEvent("first", 1), fixture.Keyed("second"), placedEvent("third", 3)
	first.NotBefore = now.Add(time.Hour)
	second.NotBefore = now.Add(2 * time.Hour)
	third.NotBefore = now.Add(3 * time.Hour)
	meshtest.WithPool(t, pool).Write(second)
	var published []outbox.Written
	requireNoError(t, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) (err error) {
		published, err = outbox.New(nil).Publish(ctx, tx, first, third)
		return err
	}))
	expect := func(f operator.ScheduledFilter, want string) {
		t.Helper()
		var keys []string
		for cursor := ""; len(keys) == 0 || cursor != ""; {
			page, err := operator.DefaultSchema.ListScheduled(ctx, pool, f, 1, cursor)
			if err != nil || len(page.Items) != 1 {
				t.Fatalf("after %v: got %d events, %v; want 1", keys, len(page.Items), err)
			}
			keys = append(keys, page.Items[0].IdempotencyKey)
			cursor = page.NextCursor
		}
		if got := strings.Join(keys, " "); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	expect(operator.ScheduledFilter{}, "first second third")
	expect(operator.ScheduledFilter{Type: placedTopic.Type}, "first third")
	expect(operator.ScheduledFilter{Consumer: second.Consumer}, "second")
	requireNoError(t, outbox.DefaultSchema.Reschedule(ctx, pool, "first", now.Add(4*time.Hour)))
	requireNoError(t, outbox.DefaultSchema.Cancel(ctx, pool, published[1].Row.ID))
	expect(operator.ScheduledFilter{}, "second first")
}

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

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

type writeResult struct {
	ID               string
	Existed, Differs bool
}

func writeInGo(ctx context.Context, tx pgx.Tx, e mesh.Event) (writeResult, error) {
	w, err := outbox.New(nil).Write(ctx, tx, e)
	if len(w) == 0 {
		return writeResult{}, err
	}
	return writeResult{w[0].Row.ID, w[0].Existed, w[0].Differs}, err
}

func writeByFunction(ctx context.Context, tx pgx.Tx, e mesh.Event) (r writeResult, err error) {
	var occurred *time.Time
	if !e.Time.IsZero() {
		occurred = &e.Time
	}
	err = tx.QueryRow(ctx, `select mesh.write($1, $2, $3, $4, $5::bytea, $6, $7, $8, $9, $10, $11, $12, $13, $14)`, e.Consumer, e.Type, e.AggregateType, e.AggregateID,
		e.Payload, e.IdempotencyKey, e.Headers, e.ContentType, e.TraceID, e.TraceParent, e.TraceState, e.MaxRetries, occurred, e.ID).Scan(&r)
	if pg := (*pgconn.PgError)(nil); errors.As(err, &pg) && (pg.Code == pgerrcode.InvalidParameterValue || pg.Code == pgerrcode.UniqueViolation) {
		err = errors.New(pg.Message)
	}
	return r, err
}

// Each case is written both ways. Result and row, or the error's text, must be the same.
func TestWriteFunctionFollowsTheRulesOfWrite(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	base := mesh.Event{Consumer: "orders", Type: "order.placed", AggregateType: "order", AggregateID: "1", Payload: []byte(`{"b": 1,  "a":2}`), TraceID: "t-1"}
	known := base
	known.ID = uuid.NewString()
	known.IdempotencyKey = "known"
	meshtest.WithPool(t, pool).Write(known)

	type event = mesh.Event
	x := func(n int) string { return strings.Repeat("x", n) }
	header := func(k, v string) func(*event) { return func(e *event) { e.Headers = map[string]string{k: v} } }
	headers := func(n int) func(*event) {
		return func(e *event) {
			e.Headers = map[string]string{}
			for i := range n {
				e.Headers[fmt.Sprint("h", i)] = ""
			}
		}
	}
	content := func(typ, payload string) func(*event) {
		return func(e *event) {
			e.ContentType = typ
			e.Payload = []byte(payload)
		}
	}
	everything := func(e *event) {
		e.AggregateID = `Köln "5%" 订单`
		e.IdempotencyKey = "a.b_c@d:e/f-1"
		e.MaxRetries = 12
		e.Headers = map[string]string{"X-Shop": "ä \"b\""}
		e.TraceParent = "00-" + strings.Repeat("a", 32) + "-" + strings.Repeat("b", 16) + "-01"
		e.TraceState = "a=b, c=d"
		e.Time = time.UnixMilli(1_700_000_000_120)
	}
	beyondLimit := func(n int, change func(*event)) func(*event) {
		return func(e *event) {
			change(e)
			e.ContentType = "text/plain; charset=utf-8"
			e.Payload = nil
			e.Payload = make([]byte, mesh.DefaultMaxPayload-e.NeededMaxPayload()+n)
		}
	}
	const written = "Existed:false"
	for i, c := range []struct {
		want   string
		change func(*event)
	}{
		{written, func(*event) {}},
		{written, everything},
		{written, func(e *event) {
			e.Consumer = x(64)
			e.Type = x(128)
			e.AggregateID = x(255)
			e.IdempotencyKey = x(128)
			e.TraceID = x(128)
		}},
		{"aggregateId is empty", func(e *event) { *e = event{ID: e.ID} }},
		{"consumer must", func(e *event) { e.Consumer = x(65) }},
		{"consumer must", func(e *event) { e.Consumer = "a.b" }},
		{"consumer must", func(e *event) { e.Consumer = "orders\n" }},
		{"consumer must", func(e *event) { e.Consumer = "bücher" }},
		{"eventType must", func(e *event) { e.Type = x(129) }},
		{"eventType must", func(e *event) { e.Type = "a..b" }},
		{"eventType must", func(e *event) { e.Type = "a.*" }},
		{"aggregateId has 256 bytes", func(e *event) { e.AggregateID = strings.Repeat("ä", 128) }},
		{"aggregateType holds a control", func(e *event) { e.AggregateType = "a\tb" }},
		{"129 characters", func(e *event) { e.IdempotencyKey = x(129) }},
		{"U+0020", func(e *event) { e.IdempotencyKey = "a b" }},
		{"U+000A", func(e *event) { e.IdempotencyKey = "a\n" }},
		{"U+1F600", func(e *event) { e.IdempotencyKey = "a😀" }},
		{"traceId must", func(e *event) { e.TraceID = "a b" }},
		{"traceId must", func(e *event) { e.TraceID = x(129) }},
		{"traceState must", func(e *event) {
			e.TraceParent = "ä"
			e.TraceState = " a"
		}},
		{written, func(e *event) { e.MaxRetries = mesh.NoRetries }},
		{written, func(e *event) { e.MaxRetries = 1000 }},
		{"maxRetries must", func(e *event) { e.MaxRetries = 1001 }},
		{"maxRetries must", func(e *event) { e.MaxRetries = -2 }},
		{written, func(e *event) { e.Time = time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC) }},
		{"year -1", func(e *event) { e.Time = time.Date(-1, 12, 31, 0, 0, 0, 0, time.UTC) }},
		{"year 10000", func(e *event) { e.Time = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC) }},
		{written, headers(64)},
		{"headers have 65", headers(65)},
		{"illegal key", header("a b", "")},
		{"illegal key", header(x(129), "")},
		{"of the mesh itself", header("Nats-Rollup", "all")},
		{"of the mesh itself", header("TraceParent", "x")},
		{written, header("traceparents", "x")},
		{"control character", header(x(70), "a\r\nb")},
		{"control character", header("a", "a\u0085b")},
		{"control character", header("a", "a\u2028b")},
		{"white space", header("a", " b")},
		{"white space", header("a", "b\u00a0")},
		{"stands twice", func(e *event) { e.Headers = map[string]string{"twin": "", "TWIN": ""} }},
		{written, header("a", x(60_000))},
		{"headers take", header("a", x(61_400))},
		{"payload is missing", content("", "")},
		{"not valid JSON", content("", "{")},
		{"not valid JSON", content("", "\"\x00\"")},
		{"not valid JSON", content("", "\ufeff{}")},
		{"not valid JSON", content("Application/LD+JSON; v=1", "NaN")},
		{written, content("", `["\u0000", "\ud800", 1e999999, "`+"\xff"+`"]`)},
		{written, content("application/octet-stream", "\x00\xff")},
		{written, content(`text/plain; a="b;\"c";`, "")},
		{"no media type", content("json", "{}")},
		{"no media type", content("text/plain; charset", "")},
		{"contentType has", content("a/"+x(127), "")},
		{written, beyondLimit(0, everything)},
		{"payload takes", beyondLimit(1, everything)},
		{"payload takes", beyondLimit(1, func(*event) {})},
		{"payload takes", beyondLimit(1, func(e *event) {
			e.Time = time.Unix(1_700_000_000, 0)
			e.MaxRetries = mesh.NoRetries
		})},
		{"Existed:true Differs:false", func(e *event) { e.IdempotencyKey = "known" }},
		{"Existed:true Differs:false", func(e *event) { e.ID = known.ID }},
		{"Existed:true Differs:true", func(e *event) {
			e.IdempotencyKey = "known"
			e.Payload = []byte("1")
		}},
		{"a key of its own", func(e *event) {
			e.IdempotencyKey = "known"
			e.Consumer = "mail"
		}},
		{"put the aggregate into the key", func(e *event) {
			e.IdempotencyKey = "known"
			e.AggregateID = "2"
		}},
		{"leave the id out", func(e *event) {
			e.ID = known.ID
			e.Type = "other"
		}},
	} {
		e := base
		e.ID = uuid.NewString()
		c.change(&e)
		outcome := func(write func(context.Context, pgx.Tx, event) (writeResult, error)) string {
			tx, err := pool.Begin(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer tx.Rollback(t.Context())
			r, err := write(t.Context(), tx, e)
			if err != nil { // migrations are ASCII, and either twin may be named
				return strings.NewReplacer("…", "...", "TWIN", "twin").Replace(err.Error())
			}
			var row string
			if err := tx.QueryRow(t.Context(), `select (to_jsonb(o) - '{seq,created_at,updated_at}'::text[])::text from mesh.outbox o where id = $1`, r.ID).Scan(&row); err != nil {
				t.Fatal(err)
			}
			return fmt.Sprintf("%+v %s", r, row)
		}
		if inGo, inSQL := outcome(writeInGo), outcome(writeByFunction); inGo != inSQL || !strings.Contains(inSQL, c.want) {
			t.Errorf("case %d, want %q\n Go: %.900s\nSQL: %.900s", i, c.want, inGo, inSQL)
		}
	}
}

//test:slow
func TestWriteFunctionInAnUpgradedSchemaWithAServicesGrants(t *testing.T) {
	t.Parallel()
	ctx, conn, schema := t.Context(), connect(t, pgtest.URL(t, nil)), outbox.Schema("shop")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	run := func(sql string) { t.Helper(); _, err := conn.Exec(ctx, sql); must(err) }
	expect := func(query, want string) {
		t.Helper()
		var got string
		if err := conn.QueryRow(ctx, query).Scan(&got); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	must(schema.Migrate(ctx, conn))
	must(schema.MigrateDown(ctx, conn, 3, false))
	expect(`select count(*)::text from pg_proc where proname like 'write%'`, "0")
	run(`insert into shop.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id)
		values (gen_random_uuid(), 'c', 't', 'a', '1', 'stored', '{}', 'application/json', 't')`)
	must(schema.Migrate(ctx, conn))
	role := "writer_" + uuid.NewString()[:8]
	run(fmt.Sprintf(`create role %[1]s; grant usage on schema shop to %[1]s; grant select on shop.meta to %[1]s; grant select, insert on shop.outbox to %[1]s;
		update shop.meta set relay_asleep = true; listen shop_outbox;
		set role %[1]s; set search_path = ''; set datestyle = German; set standard_conforming_strings = off; set synchronous_commit = off`, role))

	for _, payload := range []string{`'{}'`, `'{}'::varchar`, `'{}'::json`, `jsonb_build_object()`, `'{}'::bytea`} {
		expect(`select shop.write('c', 't', 'a', '1', `+payload+`, idempotency_key => 'stored')::text`, `"differs": false, "existed": true`)
	}
	expect(`select shop.write(null, null, null, null, null)`, "consumer must")
	expect(`select shop.write('c', 't', 'a', '1', '1', headers => '[]')`, "headers must be a JSON object")
	expect(`select shop.write('c', 't', 'a', '1', '1', headers => '{"n": null}')`, "headers.n must be a string")
	expect(`select shop.write('c', 't', 'a', '1', '1', occurred_at => 'infinity')`, "outside 0 to 9999")

	// A session receives its own notification with the commit; WaitForNotification returns a buffered one even if its context is over.
	over, cancel := context.WithCancel(ctx)
	cancel()
	for _, notify := range []string{"off", "on"} {
		run(`begin; set local jetmesh.notify = ` + notify)
		var r writeResult
		must(conn.QueryRow(ctx, `select shop.write('c', 't', 'a', '1', '1', traceparent => '00-' || repeat('a', 32) || '-bbbbbbbbbbbbbbbb-01')`).Scan(&r))
		if id := uuid.MustParse(r.ID); id.Version() != 7 || id.Variant() != uuid.RFC4122 {
			t.Errorf("id %s", id)
		}
		expect(`select trace_id from shop.outbox where id = '`+r.ID+`'`, strings.Repeat("a", 32))
		expect(`show synchronous_commit`, "local")
		run(`commit`)
		if n, _ := conn.WaitForNotification(over); (n != nil) != (notify == "on") {
			t.Errorf("jetmesh.notify = %s: notification %v", notify, n)
		}
	}

	// Without a transaction id, this default is null and the insert fails.
	run(`reset role; alter table shop.outbox alter seq drop identity;
		alter table shop.outbox alter seq set default pg_current_xact_id_if_assigned()::text::bigint`)
	expect(`select shop.write('c', 't', 'a', '1', '1')::text`, `"existed": false`)
}

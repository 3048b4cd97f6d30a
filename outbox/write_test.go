//go:build full

package outbox_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRefusedEventWritesNothingAndLeavesTheTransactionUsable(t *testing.T) {
	change := func(f func(*mesh.Event)) mesh.Event { e := meshtest.Event("orders"); f(&e); return e }
	cases := map[string]struct {
		event mesh.Event
		field string
	}{
		"wildcard consumer":     {change(func(e *mesh.Event) { e.Consumer = "a.*" }), "consumer"},
		"full wildcard":         {change(func(e *mesh.Event) { e.Type = ">" }), "eventType"},
		"empty token":           {change(func(e *mesh.Event) { e.Type = "a..b" }), "eventType"},
		"space":                 {change(func(e *mesh.Event) { e.Type = "a b" }), "eventType"},
		"5,000-byte name":       {change(func(e *mesh.Event) { e.Type = strings.Repeat("a", 5000) }), "eventType"},
		"no aggregate":          {change(func(e *mesh.Event) { e.AggregateID = "" }), "aggregateId"},
		"NUL":                   {change(func(e *mesh.Event) { e.AggregateID = "a\x00b" }), "aggregateId"},
		"broken UTF-8":          {change(func(e *mesh.Event) { e.AggregateType = "a\xffb" }), "aggregateType"},
		"key out of alphabet":   {fixture.Keyed("a b"), "key"},
		"header line break":     {change(func(e *mesh.Event) { e.Headers = map[string]string{"x": "a\r\nNats-Rollup: all"} }), "headers.x"},
		"illegal header key":    {change(func(e *mesh.Event) { e.Headers = map[string]string{"x y": "a"} }), "headers"},
		"header of the server":  {change(func(e *mesh.Event) { e.Headers = map[string]string{"NATS-Rollup": "all"} }), "headers.NATS-Rollup"},
		"2 MB payload":          {change(func(e *mesh.Event) { e.Payload = []byte(`"` + strings.Repeat("a", 2<<20) + `"`) }), "payload"},
		"70 KB headers":         {change(func(e *mesh.Event) { e.Headers = map[string]string{"x": strings.Repeat("a", 70<<10)} }), "headers"},
		"payload is not JSON":   {change(func(e *mesh.Event) { e.Payload = []byte(`{"a":`) }), "payload"},
		"no payload":            {change(func(e *mesh.Event) { e.Payload = nil }), "payload"},
		"id is no UUID":         {change(func(e *mesh.Event) { e.ID = "42" }), "id"},
		"unsafe explicit trace": {change(func(e *mesh.Event) { e.TraceID = "a b" }), "traceId"},
	}
	eachWay(t, func(t *testing.T, w *way) {
		for name, c := range cases {
			tx := w.begin()
			_, err := tx.Write(t.Context(), outbox.DefaultSchema, meshtest.Event("orders"), c.event)
			var field *mesh.FieldError
			var key *mesh.KeyError
			switch {
			case errors.As(err, &field) && field.Field == c.field:
			case errors.As(err, &key) && key.Part == c.field:
			default:
				t.Errorf("%s: error %v names no field %s", name, err, c.field)
			}
			if err != nil && !strings.Contains(err.Error(), "event 2 of 2") {
				t.Errorf("%s: error %v does not say which event", name, err)
			}
			if err := tx.Exec(t.Context(), `create temp table usable () on commit drop`); err != nil {
				t.Errorf("%s: the transaction is unusable: %v", name, err)
			}
			if err := tx.Commit(); err != nil {
				t.Errorf("%s: commit: %v", name, err)
			}
		}
		if n := meshtest.WithPool(t, w.pool).Count(outbox.StatusPending); n != 0 {
			t.Errorf("%d rows", n)
		}
	})
}

func TestEventIsMeasuredByTheLimitOfTheServerThatTheRelayMet(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		if _, err := w.pool.Exec(t.Context(), `update mesh.meta set max_payload = 65536`); err != nil {
			t.Fatal(err)
		}
		e := meshtest.Event("orders")
		e.Payload = []byte(`"` + strings.Repeat("a", 64<<10) + `"`)
		tx := w.begin()
		_, err := tx.Write(t.Context(), outbox.DefaultSchema, e)
		var field *mesh.FieldError
		if !errors.As(err, &field) || field.Field != "payload" || !strings.Contains(err.Error(), "65536") {
			t.Fatalf("error %v", err)
		}
		if _, err := tx.Write(t.Context(), outbox.DefaultSchema, meshtest.Event("orders")); err != nil {
			t.Errorf("the transaction is unusable afterwards: %v", err)
		}
	})
}

func TestKnownKeyGivesBackTheExistingEvent(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		first := w.write(fixture.Keyed("order:1"))[0]
		if first.Existed || first.Differs || first.Row.Status != outbox.StatusPending || first.Row.Seq == 0 {
			t.Fatalf("first %+v; want a new pending event with a seq", first)
		}
		changed := fixture.Keyed("order:1")
		changed.Payload = []byte(`{"total":13}`)
		same := fixture.Keyed("order:1")
		again := w.write(fixture.Keyed("order:2"), same, changed, fixture.Keyed("order:2"))
		if again[0].Existed || !again[1].Existed || again[1].Differs || !again[2].Existed || !again[2].Differs {
			t.Errorf("again %+v; want a new event, an identical duplicate, and a differing duplicate", again)
		}
		if !again[3].Existed || again[3].Row.ID != again[0].Row.ID {
			t.Errorf("a key twice in one call: %+v", again[3])
		}
		for _, w := range again[1:3] {
			if diff := cmp.Diff(first.Row, w.Row); diff != "" {
				t.Errorf("existing event (-first +again):\n%s", diff)
			}
		}
		if n := meshtest.WithPool(t, w.pool).Count(outbox.StatusPending); n != 2 {
			t.Errorf("%d rows", n)
		}
	})
}

// An event for a second consumer that brings the key of the first one's would reach nobody.
func TestKeyOfAnotherConsumersEventIsAnError(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		first := w.write(fixture.Keyed("order:1"))[0]
		bill, renamed := fixture.Keyed("order:1"), fixture.Keyed("order:1")
		bill.Consumer = "billing"
		renamed.Type = "order.placed"
		tx := w.begin()
		written, err := tx.Write(t.Context(), outbox.DefaultSchema, bill, fixture.Keyed("order:2"), renamed, fixture.Keyed("order:1"))
		if taken := (*outbox.TakenError)(nil); !errors.As(err, &taken) || taken.Event.Consumer != "billing" || taken.Row.ID != first.Row.ID {
			t.Fatalf("error %v", err)
		}
		if text := err.Error(); strings.Count(text, "\n") != 1 || !strings.Contains(text, `consumer billing`) || !strings.Contains(text, "type order.placed") || !strings.Contains(text, "a key of its own") {
			t.Errorf("the error says %s", text)
		}
		if len(written) != 4 || !written[0].Differs || written[1].Existed || !written[2].Differs || written[3].Differs {
			t.Errorf("written %+v; want 4 results: differs, new, differs, same", written)
		}
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
		if n := meshtest.WithPool(t, w.pool).Count(outbox.StatusPending); n != 2 {
			t.Errorf("%d rows", n)
		}
	})
}

func TestKnownIDGivesBackTheExistingEvent(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		first := w.write(meshtest.Event("orders"))[0]
		e := meshtest.Event("orders")
		e.ID = first.Row.ID
		if again := w.write(e)[0]; !again.Existed || again.Row.Seq != first.Row.Seq {
			t.Errorf("second write %+v; want Existed, with the seq of the first", again)
		}
	})
}

func TestTwoOpenTransactionsRaceForAKey(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		for name, c := range map[string]struct {
			commit  bool
			existed bool
		}{
			"the first commits":    {commit: true, existed: true},
			"the first rolls back": {commit: false, existed: false},
		} {
			key := strings.ReplaceAll(name, " ", "-")
			first, second := w.begin(), w.begin()
			one, err := first.Write(t.Context(), outbox.DefaultSchema, fixture.Keyed(key))
			if err != nil {
				t.Fatal(err)
			}
			var two []outbox.Written
			done := make(chan error, 1)
			go func() {
				var err error
				two, err = second.Write(context.Background(), outbox.DefaultSchema, fixture.Keyed(key))
				done <- err
			}()
			meshtest.Await(t, "the second writer to wait for the first", func() bool {
				var waiting bool
				w.pool.QueryRow(t.Context(), `select exists (select from pg_locks where not granted and locktype = 'transactionid'
					and pid in (select pid from pg_stat_activity where datname = current_database()))`).Scan(&waiting)
				return waiting
			})
			if c.commit {
				err = first.Commit()
			} else {
				err = first.Rollback()
			}
			if err := errors.Join(err, <-done); err != nil {
				t.Fatal(err)
			}
			if two[0].Existed != c.existed || (two[0].Row.ID == one[0].Row.ID) != c.existed {
				t.Errorf("%s: second writer got %+v; want the first writer's event only if that writer committed", name, two)
			}
			if err := second.Commit(); err != nil {
				t.Errorf("%s: second commit: %v", name, err)
			}
		}
	})
}

func TestRepeatableReadReportsASerializationFailure(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		tx := w.beginAs(true)
		if err := tx.Exec(t.Context(), `select count(*) from mesh.outbox`); err != nil { // takes the snapshot
			t.Fatal(err)
		}
		w.write(fixture.Keyed("late"))
		_, err := tx.Write(t.Context(), outbox.DefaultSchema, fixture.Keyed("late"))
		var pg interface{ SQLState() string }
		if !errors.As(err, &pg) || pg.SQLState() != pgerrcode.SerializationFailure {
			t.Errorf("error %v", err)
		}
	})
}

func TestManyEventsAreOneStatementInTheOrderGiven(t *testing.T) {
	eachWay(t, func(t *testing.T, w *way) {
		tx := w.begin()
		var events []mesh.Event
		for i := range 300 {
			events = append(events, fixture.Keyed(fmt.Sprintf("k-%d", i)))
		}
		var before int64
		if w.statements != nil {
			before = w.statements.Load()
		}
		written, err := tx.Write(t.Context(), outbox.DefaultSchema, events...)
		if err != nil {
			t.Fatal(err)
		}
		if w.statements != nil && w.statements.Load() != before+1 {
			t.Errorf("%d statements", w.statements.Load()-before)
		}
		for i, w := range written {
			if w.Existed || w.Row.IdempotencyKey != events[i].IdempotencyKey || i > 0 && w.Row.Seq != written[i-1].Row.Seq+1 {
				t.Fatalf("event %d: %+v; want a new event with its key and the next seq", i, w)
			}
		}
	})
}

func TestTraceIDIsTheExplicitOneElseTheContextsElseNew(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled})
	inSpan := trace.ContextWithSpanContext(t.Context(), span)
	write := func(ctx context.Context, traceID string) store.Row {
		tx := fixture.Begin(t, pool)
		e := meshtest.Event("orders")
		e.TraceID = traceID
		w, err := outbox.New(nil).Write(ctx, tx, e)
		if err != nil {
			t.Fatal(err)
		}
		row, _, err := operator.DefaultSchema.Get(ctx, tx, w[0].Row.ID)
		if err != nil {
			t.Fatal(err)
		}
		return row
	}
	if r := write(inSpan, "mine"); r.TraceID != "mine" || r.TraceParent == "" {
		t.Errorf("explicit: %q %q", r.TraceID, r.TraceParent)
	}
	if r := write(mesh.WithTraceID(inSpan, "context"), ""); r.TraceID != "context" {
		t.Errorf("context: %q", r.TraceID)
	}
	if r := write(inSpan, ""); r.TraceID != span.TraceID().String() || r.TraceParent != "00-"+span.TraceID().String()+"-"+span.SpanID().String()+"-01" {
		t.Errorf("span: %q %q", r.TraceID, r.TraceParent)
	}
	if a, b := write(t.Context(), ""), write(mesh.WithTraceID(t.Context(), "not safe"), ""); len(a.TraceID) != 32 || len(b.TraceID) != 32 || a.TraceID == b.TraceID {
		t.Errorf("new: %q %q", a.TraceID, b.TraceID)
	}
}

func TestWritersNotifyOnlyWhileTheRelaySleeps(t *testing.T) {
	eachWay(t, writersNotify)
}

func writersNotify(t *testing.T, w *way) {
	pool := w.pool
	listener, err := pool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Release()
	if _, err := listener.Exec(t.Context(), `listen mesh_outbox`); err != nil {
		t.Fatal(err)
	}
	// next is how often writers had notified before the marker came.
	next := func() (n int) {
		if _, err := pool.Exec(t.Context(), `select pg_notify('mesh_outbox', 'marker')`); err != nil {
			t.Fatal(err)
		}
		for {
			got, err := listener.Conn().WaitForNotification(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if got.Payload == "marker" {
				return n
			}
			n++
		}
	}
	plain := func() error {
		tx := w.begin()
		_, err := tx.Write(t.Context(), outbox.DefaultSchema, meshtest.Event("orders"))
		return errors.Join(err, tx.Commit())
	}
	owned := func(fail error) func() error {
		return func() error {
			err := outbox.New(pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
				_, err := outbox.New(nil).Write(t.Context(), tx, meshtest.Event("orders"))
				return errors.Join(err, fail)
			})
			if fail != nil && errors.Is(err, fail) {
				return nil
			}
			return err
		}
	}
	empty := func() error {
		return outbox.New(pool).InTx(t.Context(), func(context.Context, pgx.Tx) error { return nil })
	}
	for _, c := range []struct {
		name   string
		asleep bool
		write  func() error
		want   int
	}{
		{"plain transaction, awake", false, plain, 0},
		{"plain transaction, asleep", true, plain, 1},
		{"InTx, awake", false, owned(nil), 0},
		{"InTx, asleep", true, owned(nil), 1},
		{"InTx that fails", true, owned(errors.New("no")), 0},
		{"InTx that writes nothing", true, empty, 0},
	} {
		if _, err := pool.Exec(t.Context(), `update mesh.meta set relay_asleep = $1`, c.asleep); err != nil {
			t.Fatal(err)
		}
		if err := c.write(); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if got := next(); got != c.want {
			t.Errorf("%s: %d notifications, want %d", c.name, got, c.want)
		}
	}
}

func TestSchemaIsASetting(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t, nil)
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	billing := outbox.Schema("billing")
	if err := billing.Migrate(t.Context(), conn); err != nil {
		t.Fatal(err)
	}
	tx, err := conn.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w, err := outbox.New(nil).WithSchema(billing).Write(t.Context(), tx, meshtest.Event("orders"))
	if err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if row, _, err := operator.Schema(billing).Get(t.Context(), conn, w[0].Row.ID); err != nil || row.Seq != w[0].Row.Seq {
		t.Errorf("Get returned %+v, %v; want the written row", row, err)
	}
	for _, bad := range []outbox.Schema{"", "Mesh", `m"; drop table x; --`, "pg_mesh", "1a", outbox.Schema(strings.Repeat("a", 49))} {
		if err := bad.Migrate(t.Context(), conn); err == nil {
			t.Errorf("schema %q was accepted", string(bad))
		}
		if bad == "" { // a client takes it for the default
			continue
		}
		if _, err := outbox.New(nil).WithSchema(bad).Write(t.Context(), nil, meshtest.Event("orders")); err == nil {
			t.Errorf("schema %q was accepted", string(bad))
		}
		if _, err := outbox.NewSQL(nil).WithSchema(bad).Write(t.Context(), nil, meshtest.Event("orders")); err == nil {
			t.Errorf("schema %q was accepted", string(bad))
		}
	}
}

func TestWrittenRowIsWhatGetReads(t *testing.T) {
	every := make([]byte, 256)
	for i := range every {
		every[i] = byte(i)
	}
	change := func(f func(*mesh.Event)) mesh.Event {
		e := meshtest.Event("orders")
		f(&e)
		return e
	}
	binary := func(payload []byte) func(*mesh.Event) {
		return func(e *mesh.Event) {
			e.ContentType = "application/octet-stream"
			e.Payload = payload
		}
	}
	cases := map[string]mesh.Event{
		"least": meshtest.Event("orders"),
		"all": change(func(e *mesh.Event) {
			e.IdempotencyKey = "a:b:c:D"
			e.TraceID = "t-1"
			e.Headers = map[string]string{"x-shop": "Zürich", "X.Y": "", "q": `"\u0000'\<&>`}
			e.AggregateID = "O'1\\\"\u202e<>&"
			e.MaxRetries = 7
			e.Time = time.Date(2001, 2, 3, 4, 5, 6, 7000, time.UTC)
			e.TraceParent = "00-01000000000000000000000000000000-0200000000000000-01"
			e.TraceState = "a=b"
		}),
		"no retries":        change(func(e *mesh.Event) { e.MaxRetries = mesh.NoRetries }),
		"every byte":        change(binary(every)),
		"no bytes":          change(binary(nil)),
		"broken UTF-8":      change(binary([]byte("a\xff\xc0\x00b"))),
		"hex, as it seems":  change(binary([]byte(`\x00ff`))),
		"base64 with lines": change(binary([]byte(strings.Repeat("YWJj", 100)))),
		"half a megabyte":   change(binary([]byte(strings.Repeat("\x00\xfe\\", 170_000)))),
		"JSON as it stands": change(func(e *mesh.Event) { e.Payload = []byte("{ \"b\" : 1.0,\n\t\"a\":\"\\u0000é\" , \"a\":2}") }),
		"the year 0":        change(func(e *mesh.Event) { e.Time = time.Date(0, 2, 29, 23, 59, 59, 999999000, time.UTC) }),
		"the year 9999":     change(func(e *mesh.Event) { e.Time = time.Date(9999, 12, 31, 23, 59, 59, 999999999, time.UTC) }),
		"another time zone": change(func(e *mesh.Event) { e.Time = time.Date(1999, 1, 1, 0, 0, 0, 1000, time.FixedZone("", 14*3600)) }),
	}
	eachWay(t, func(t *testing.T, w *way) {
		env := meshtest.WithPool(t, w.pool)
		for name, e := range cases {
			written := w.write(e)[0]
			row, attempts := env.Row(written.Row.ID)
			if diff := cmp.Diff(store.Row(written.Row), row, cmp.Comparer(bytes.Equal)); diff != "" || len(attempts) != 0 {
				t.Errorf("%s (-written +read):\n%s%v", name, diff, attempts)
			}
			if !bytes.Equal(row.Payload, e.Payload) || !e.Time.IsZero() && !row.Time.Equal(e.Time.Truncate(time.Microsecond)) || row.AggregateID != e.AggregateID {
				t.Errorf("%s: read %+v; want the payload, time and aggregate id as written", name, row)
			}
			if row.CreatedAt.IsZero() || time.Since(row.CreatedAt).Abs() > time.Hour {
				t.Errorf("%s: created at %s", name, row.CreatedAt)
			}
			e.ID = written.Row.ID
			if again := w.write(e)[0]; !again.Existed || again.Differs || cmp.Diff(row, store.Row(again.Row), cmp.Comparer(bytes.Equal)) != "" {
				t.Errorf("%s: written again %+v; want the same row, unchanged", name, again)
			}
		}
	})
}

func TestGetOfAnUnknownEvent(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	if _, _, err := operator.DefaultSchema.Get(t.Context(), pool, "00000000-0000-0000-0000-000000000000"); !errors.Is(err, outbox.ErrNotFound) {
		t.Errorf("error %v", err)
	}
}

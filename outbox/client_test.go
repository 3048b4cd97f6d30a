//go:build full

package outbox_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An ormTx stands for the transaction of an ORM, which is not itself an [outbox.SQLTx].
type ormTx struct{ inner *sql.Tx }

func ormOn(db *sql.DB) outbox.Client[*ormTx] {
	return outbox.NewORM(func(ctx context.Context) (*ormTx, error) {
		tx, err := db.BeginTx(ctx, nil)
		return &ormTx{tx}, err
	}, func(tx *ormTx) outbox.SQLTx { return tx.inner })
}

func sqlOn(t *testing.T, env *meshtest.Env) *sql.DB {
	db := stdlib.OpenDBFromPool(env.Pool)
	t.Cleanup(func() { db.Close() })
	return db
}

// execIn runs a statement in a transaction of any driver.
func execIn(ctx context.Context, tx any, statement string, args ...any) (err error) {
	switch tx := tx.(type) {
	case pgx.Tx:
		_, err = tx.Exec(ctx, statement, args...)
	case *sql.Tx:
		_, err = tx.ExecContext(ctx, statement, args...)
	case *ormTx:
		_, err = tx.inner.ExecContext(ctx, statement, args...)
	}
	return err
}

// A cell is one combination of driver, schema, route and batch. Its name is also its consumer, and its event's type.
type cell struct {
	name, route string
	schema      outbox.Schema
	batch       bool
	sub         mesh.Subscription
	send        func(context.Context) error
}

var routeKinds = []string{"strings", "any", "for", "subscriber", "rawsubscriber"}

func (c cell) topic() mesh.Topic[int] { return mesh.Topic[int]{Type: c.name, AggregateType: "cell"} }

// leaveEffect fails each event's first attempt after its statement, which must then leave nothing.
func leaveEffect[Tx, T any](ctx context.Context, tx Tx, d mesh.Delivery[T]) error {
	err := execIn(ctx, tx, `insert into seen values ($1, $2)`, d.Consumer, fmt.Sprint(d.Data))
	if err == nil && d.Attempt == 1 {
		err = errors.New("the first attempt fails")
	}
	return err
}

func leaveEffects[Tx, T any](ctx context.Context, tx Tx, b mesh.Batch[T]) error {
	for _, d := range b {
		d.Fail(leaveEffect(ctx, tx, d.Delivery))
	}
	return nil
}

func handlerOf[Tx, T any](box outbox.Client[Tx], route mesh.Route[T], batch bool) mesh.Subscription {
	if batch {
		return outbox.HandleBatch(box, route, leaveEffects)
	}
	return outbox.Handle(box, route, leaveEffect)
}

func cellsOf[Tx any](driver string, base outbox.Client[Tx]) (cells []cell) {
	for _, schema := range []outbox.Schema{outbox.DefaultSchema, "other"} {
		for _, route := range routeKinds {
			for _, batch := range []bool{false, true} {
				c := cell{name: fmt.Sprintf("%s-%s-%s-%t", driver, schema, route, batch), route: route, schema: schema, batch: batch}
				box := base.WithSchema(schema)
				write, e := box.Write, c.topic().For(c.name).New("1", 7)
				switch route {
				case "strings":
					c.sub = handlerOf(box, mesh.Route[int]{Consumer: c.name, Type: c.name}, batch)
				case "any":
					c.sub = handlerOf(box, mesh.RawRoute(c.name, mesh.AnyType), batch)
				case "for":
					c.sub = handlerOf(box, c.topic().For(c.name), batch)
				case "subscriber":
					c.sub = handlerOf(box, c.topic().Subscriber(c.name, mesh.FromOldest), batch)
					write = box.Publish
					e = c.topic().New("1", 7)
				case "rawsubscriber":
					raw := mesh.Topic[[]byte]{Type: c.name, AggregateType: "cell", Codec: mesh.Raw}
					c.sub = handlerOf(box, raw.Subscriber(c.name, mesh.FromOldest), batch)
					write = box.Publish
					e = raw.New("1", []byte("7"))
				}
				c.send = func(ctx context.Context) error {
					return box.InTx(ctx, func(ctx context.Context, tx Tx) error {
						_, err := write(ctx, tx, e)
						return err
					})
				}
				cells = append(cells, c)
			}
		}
	}
	return cells
}

// Each cell handles an event, and after a restart a second one.
//
//test:slow
func TestEveryDriverSchemaRouteAndBatch(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	ctx, db := t.Context(), sqlOn(t, env)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(outbox.Schema("other").MigrateSQL(ctx, db))
	_, err := env.Pool.Exec(ctx, `create table seen (consumer text, data text)`)
	must(err)
	cells := append(append(cellsOf("pgx", outbox.New(env.Pool)), cellsOf("sql", outbox.NewSQL(db))...), cellsOf("orm", ormOn(db))...)
	count := func(query string, args ...any) (n int) {
		t.Helper()
		must(env.Pool.QueryRow(ctx, query, args...).Scan(&n))
		return n
	}
	round := func(n int) {
		t.Helper()
		var subs []mesh.Subscription
		for _, c := range cells {
			sub := c.sub
			sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
			subs = append(subs, sub)
		}
		m, stop := env.Handle(subs...)
		defer stop()
		must(engine.Of(m).WaitStarted(ctx))
		for _, c := range cells {
			must(c.send(ctx))
		}
		for _, schema := range []outbox.Schema{outbox.DefaultSchema, "other"} {
			_, stopRelay := env.Relay(outbox.RelayConfig{Schema: schema})
			defer stopRelay()
		}
		meshtest.Await(t, "every event to be handled", func() bool {
			return count(`select count(*) from (select status from mesh.outbox union all select status from other.outbox) o where status = 'dispatched'`) == n*len(cells)
		})
		for _, c := range cells {
			data := "7"
			if c.route == "any" || c.route == "rawsubscriber" {
				data = fmt.Sprint([]byte(data))
			}
			effects := count(`select count(*) from seen where consumer = $1 and data = $2`, c.name, data)
			notes := count(c.schema.SQL(`select count(*) from {{schema}}.inbox i join {{schema}}.outbox o on o.id::text = i.event_id
				where (subscription, i.consumer, i.event_type, key) = ($1, $1, $1, '#' || o.id)`), c.name)
			if effects != n || notes != n {
				t.Errorf("%s has %d effects and %d notes in its schema, want %d of each", c.name, effects, notes, n)
			}
		}
	}
	round(1)
	round(2)
}

func withEachClient(t *testing.T, pgxTest func(*testing.T, *meshtest.Env, outbox.Client[pgx.Tx]), sqlTest func(*testing.T, *meshtest.Env, outbox.Client[*sql.Tx]),
	ormTest func(*testing.T, *meshtest.Env, outbox.Client[*ormTx])) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	db := sqlOn(t, env)
	t.Run("pgx", func(t *testing.T) { pgxTest(t, env, outbox.New(env.Pool)) })
	t.Run("database/sql", func(t *testing.T) { sqlTest(t, env, outbox.NewSQL(db)) })
	t.Run("ORM", func(t *testing.T) { ormTest(t, env, ormOn(db)) })
}

func TestClientsTransactionHasATraceID(t *testing.T) {
	withEachClient(t, sharesTrace, sharesTrace, sharesTrace)
}

func sharesTrace[Tx any](t *testing.T, _ *meshtest.Env, box outbox.Client[Tx]) {
	seen := map[string]bool{}
	for _, given := range []string{"", "", "request-1"} {
		outer := mesh.WithTraceID(t.Context(), given)
		err := box.InTx(outer, func(ctx context.Context, tx Tx) error {
			id := mesh.TraceID(ctx)
			if id == "" || seen[id] || given != "" && id != given {
				t.Errorf("the transaction has the trace id %q, want %q or else a new one", id, given)
			}
			seen[id] = true
			for _, ctx := range []context.Context{outer, ctx} {
				written, err := box.Write(ctx, tx, meshtest.Event("orders"))
				if err != nil {
					return err
				}
				if got := written[0].Row.TraceID; got != id {
					t.Errorf("an event has the trace id %q, want %q", got, id)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestClientCommitsAllOrNothing(t *testing.T) {
	withEachClient(t, allOrNothing, allOrNothing, allOrNothing)
}

func allOrNothing[Tx any](t *testing.T, env *meshtest.Env, box outbox.Client[Tx]) {
	before, refused := env.Count(outbox.StatusPending), errors.New("refused")
	try := func(then func(context.Context, Tx, context.CancelFunc) error) (err error) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		defer func() {
			if p := recover(); p != nil {
				err = p.(error)
			}
		}()
		return box.InTx(ctx, func(ctx context.Context, tx Tx) error {
			if _, err := box.Write(ctx, tx, meshtest.Event("orders")); err != nil {
				return err
			}
			return then(ctx, tx, cancel)
		})
	}
	for _, c := range []struct {
		want error
		then func(context.Context, Tx, context.CancelFunc) error
	}{
		{refused, func(context.Context, Tx, context.CancelFunc) error { return refused }},
		{refused, func(context.Context, Tx, context.CancelFunc) error { panic(refused) }},
		{context.Canceled, func(_ context.Context, _ Tx, cancel context.CancelFunc) error { cancel(); return nil }},
		{pgx.ErrTxCommitRollback, func(ctx context.Context, tx Tx, _ context.CancelFunc) error {
			_ = execIn(ctx, tx, `select 1 / 0`)
			return nil
		}},
		{nil, func(context.Context, Tx, context.CancelFunc) error { return nil }},
	} {
		if err := try(c.then); !errors.Is(err, c.want) {
			t.Errorf("InTx() = %v, want %v", err, c.want)
		}
	}
	if n := env.Count(outbox.StatusPending) - before; n != 1 {
		t.Errorf("%d events were committed, want 1", n)
	}
}

func TestClientReschedulesAndCancels(t *testing.T) {
	withEachClient(t, reschedules, reschedules, reschedules)
}

func reschedules[Tx any](t *testing.T, env *meshtest.Env, box outbox.Client[Tx]) {
	e, later := meshtest.Event("mail"), time.Now().Add(48*time.Hour).Truncate(time.Second)
	e.IdempotencyKey = "reminder"
	e.NotBefore = time.Now().Add(time.Hour)
	for want, change := range []func(context.Context, Tx) error{
		func(ctx context.Context, tx Tx) error {
			_, err := box.Write(ctx, tx, e)
			return errors.Join(err, box.Cancel(ctx, tx, "reminder"))
		},
		func(ctx context.Context, tx Tx) error {
			_, err := box.Write(ctx, tx, e)
			return errors.Join(err, box.Reschedule(ctx, tx, "reminder", later))
		},
	} {
		err := box.InTx(t.Context(), change)
		page, listErr := operator.DefaultSchema.ListScheduled(t.Context(), env.Pool, operator.ScheduledFilter{}, 0, "")
		if err != nil || listErr != nil || len(page.Items) != want || want == 1 && !page.Items[0].NotBefore.Equal(later) {
			t.Errorf("scheduled are %+v (%v, %v), want %d at %s", page.Items, err, listErr, want, later)
		}
	}
	if err := outbox.DefaultSchema.Cancel(t.Context(), env.Pool, "reminder"); err != nil {
		t.Error(err)
	}
}

func TestEventKeepsItsEncodingError(t *testing.T) {
	withEachClient(t, refusesUnencoded, refusesUnencoded, refusesUnencoded)
}

func refusesUnencoded[Tx any](t *testing.T, env *meshtest.Env, box outbox.Client[Tx]) {
	topic := mesh.Topic[float64]{Type: "price.set", AggregateType: "price"}
	err := box.InTx(t.Context(), func(ctx context.Context, tx Tx) error {
		_, published := box.Publish(ctx, tx, topic.New("1", 1), topic.New("2", math.NaN()))
		_, written := box.Write(ctx, tx, topic.For("mail").New("2", math.NaN()))
		for _, err := range []error{published, written} {
			if !errors.As(err, new(*mesh.FieldError)) || !strings.Contains(err.Error(), "encode the payload of price.set: json: unsupported value: NaN") {
				t.Errorf("got %v, want the error of encoding", err)
			}
		}
		return nil
	})
	var n int
	if err := errors.Join(err, env.Pool.QueryRow(t.Context(), `select (select count(*) from mesh.topic_event) + count(*) from mesh.outbox`).Scan(&n)); err != nil || n != 0 {
		t.Errorf("%d events were stored (%v), want none and a usable transaction", n, err)
	}
}

func TestMisusedClientNamesTheRemedy(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	ctx, db := t.Context(), sqlOn(t, env)
	noTx := outbox.NewORM(func(context.Context) (*sql.DB, error) { return db, nil }, func(db *sql.DB) outbox.SQLTx { return db })
	second := func(_ []outbox.Written, err error) error { return err }
	e := meshtest.Event("orders")
	for i, c := range []struct {
		err  error
		want string
	}{
		{second(outbox.Client[pgx.Tx]{}.Write(ctx, nil, e)), "make it with outbox.New"},
		{outbox.Client[pgx.Tx]{}.InTx(ctx, nil), "make it with outbox.New"},
		{outbox.NewORM[int](nil, nil).Cancel(ctx, 0, "x"), "NewORM with both functions"},
		{outbox.New(nil).InTx(ctx, nil), "give it a pool"},
		{second(outbox.New(env.Pool).Write(ctx, nil, e)), "tx is nil"},
		{second(ormOn(db).Publish(ctx, nil, e)), "tx is nil"},
		{second(noTx.Write(ctx, db, e)), "is a *sql.DB, which is not a transaction"},
		{noTx.InTx(ctx, nil), "is a *sql.DB, which is not a transaction"},
		{outbox.NewSQL(db).WithSchema("No").InTx(ctx, nil), "schema"},
		{engine.Check([]mesh.Subscription{handlerOf(outbox.NewSQL(nil), mesh.RawRoute("a", "b"), false)}), "give it a pool"},
	} {
		if c.err == nil || !strings.Contains(c.err.Error(), c.want) {
			t.Errorf("case %d: got %v, want %q", i, c.err, c.want)
		}
	}
}

func TestMaxAttemptsCountsTheFirstAttempt(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	topic := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
	sub := mesh.Handle(topic.Subscriber("orders", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error { return errors.New("no") })
	sub.MaxAttempts = 2
	sub.Backoff = mesh.Backoff{Base: time.Millisecond, Cap: time.Millisecond}
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	plain, own, published := topic.For("orders").New("2", 0), topic.For("orders").New("1", 0), topic.New("3", 0)
	own.MaxAttempts = 1
	own.MaxRetries = 9
	published.MaxAttempts = 3
	box := outbox.New(env.Pool)
	if err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Write(ctx, tx, plain, own)
		_, err2 := box.Publish(ctx, tx, published)
		return errors.Join(err, err2)
	}); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "each event to be exhausted after as many attempts as its aggregate id says", func() bool {
		var n int
		err := env.Pool.QueryRow(t.Context(), `select count(*) from mesh.outbox where status = 'failed' and next_retry_at is null and attempt::text = aggregate_id`).Scan(&n)
		return err == nil && n == 3
	})

	own.MaxAttempts = -1
	if err := own.Validate(); err == nil || !strings.Contains(err.Error(), "maxAttempts must be between 1 and 1000") {
		t.Errorf("Validate() = %v", err)
	}
	other := mesh.Handle(mesh.RawRoute("orders", "other"), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	other.MaxAttempts = 2
	for attempts, want := range map[int]string{2: "", 3: "is set twice, to 2 and to 3", -1: "must be between 1 and 1000, not -1"} {
		sub.MaxAttempts = attempts
		err := engine.Check([]mesh.Subscription{other, sub})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), "maxAttempts of subscriber orders "+want) {
			t.Errorf("with %d attempts got %v, want %q", attempts, err, want)
		}
	}
}

func TestWritingATopicsEventSuggestsPublish(t *testing.T) {
	t.Parallel()
	box := outbox.New(pgtest.Pool(t, meshtest.Migrate))
	err := box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Write(ctx, tx, mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}.New("O-1", 1))
		return err
	})
	if field, ok := errors.AsType[*mesh.FieldError](err); !ok || field.Field != "consumer" || !strings.Contains(err.Error(), "is for Publish") {
		t.Errorf("got %v, want an error for the consumer that suggests Publish", err)
	}
}

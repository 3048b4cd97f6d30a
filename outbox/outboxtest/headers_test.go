//go:build full

package outboxtest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/baggage"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/sagatest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func requestOf(t *testing.T, tenant string) context.Context {
	bag, err := baggage.Parse("plan=gold")
	must(t, err)
	ctx := baggage.ContextWithBaggage(t.Context(), bag)
	return mesh.WithHeader(mesh.WithHeader(ctx, "session", "secret"), "tenant", tenant)
}

// record notes each event's aggregate, and the headers that its context has.
func record(seen *lines) func(context.Context, mesh.Delivery[int]) error {
	return func(ctx context.Context, d mesh.Delivery[int]) error {
		seen.add(d.AggregateID, mesh.Header(ctx, "tenant"), baggage.FromContext(ctx).Member("plan").Value()+d.Headers["session"])
		return nil
	}
}

func sorted(seen *lines) []string { return slices.Sorted(slices.Values(seen.take())) }

var counted = mesh.Topic[int]{Type: "counted", AggregateType: "number"}

func writeInEveryWay[Tx any](t *testing.T, box outbox.Client[Tx]) {
	for _, publish := range []bool{false, true} {
		write, newEvent := box.Write, numbers("reader").New
		if publish {
			write, newEvent = box.Publish, counted.New
		}
		own, later, debounced := newEvent("own", 0), newEvent("later", 0), newEvent("debounced", 0)
		own.Headers = map[string]string{"tenant": "zeta"}
		later.NotBefore = time.Now().Add(time.Hour)
		debounced.Debounce = mesh.Debounce{Quiet: time.Hour}
		must(t, box.InTx(requestOf(t, "acme"), func(ctx context.Context, tx Tx) error {
			_, errOne := write(ctx, tx, newEvent("one", 0))
			_, errMany := write(ctx, tx, own, later, debounced)
			// Other tenants neither replace nor cancel it.
			_, errSecond := write(requestOf(t, "zeta"), tx, debounced)
			_, errThird := write(requestOf(t, "gone"), tx, debounced)
			_, errCancel := box.CancelDebounced(requestOf(t, "gone"), tx, debounced)
			return errors.Join(errOne, errMany, errSecond, errThird, errCancel)
		}))
	}
}

func TestListedHeadersTravelInEveryKindOfWrite(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var seen lines
	env.Handle(mesh.Handle(counted.Subscriber("reader", mesh.FromOldest), record(&seen)))
	env.Settle()
	writeInEveryWay(t, env.Outbox.WithContextHeaders("baggage"))
	env.Advance(2 * time.Hour)
	env.Settle()
	each := []string{"debounced acme gold", "debounced zeta gold", "later acme gold", "one acme gold", "own zeta gold"}
	want := slices.Sorted(slices.Values(slices.Repeat(each, 2)))
	wantLines(t, sorted(&seen), want...)

	writeInEveryWay(t, outbox.NewSQL(env.DB()).WithContextHeaders("tenant", "baggage").WithSchema(""))
	env.Advance(2 * time.Hour)
	env.Settle()
	wantLines(t, sorted(&seen), want...)

	must(t, env.Outbox.InTx(requestOf(t, "acme"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := env.Outbox.Write(ctx, tx, numbers("reader").New("unlisted", 0))
		return err
	}))
	x := sagatest.New(t, env, saga.Config{}).Executor
	must(t, saga.Execute(requestOf(t, "acme"), x, saga.Work[*notebook]{
		Aggregate: new(notebook),
		Logic:     func(_ context.Context, n *notebook) error { n.Raise(numbers("reader").New("saga", 0)); return nil },
		Save:      func(context.Context, pgx.Tx, *notebook) error { return nil },
	}))
	env.Settle()
	wantLines(t, sorted(&seen), "saga acme", "unlisted acme")
}

func TestEventsOfABatchLendEachOtherNothing(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{RealDelays: true})
	box := env.Outbox.WithContextHeaders("baggage")
	env.Use(func(ctx context.Context, d delivery, next func(context.Context) error) error {
		if tenant := d.Headers["customer"]; tenant != "" {
			ctx = mesh.WithHeader(ctx, "tenant", tenant)
		}
		return next(context.WithValue(ctx, valueKey{}, d.ID))
	})
	var seen lines
	env.Handle(mesh.Handle(numbers("reader"), record(&seen)),
		inFullBatches(3, outbox.HandleBatch(box, numbers("batch"), func(ctx context.Context, tx pgx.Tx, b mesh.Batch[int]) error {
			seen.add("batch of", len(b), ctx.Value(valueKey{}))
			together := []mesh.Event{numbers("reader").New("sum", 0)}
			for _, d := range b {
				if _, err := box.Write(d.Context(), tx, numbers("reader").New("child-"+d.AggregateID, 0)); err != nil {
					return err
				}
				marked := numbers("reader").New("marked-"+d.AggregateID, 0)
				marked.Trace(d.Context())
				together = append(together, marked)
			}
			_, err := box.Write(ctx, tx, together...)
			return err
		})))
	for id, headers := range []map[string]string{{"tenant": "acme", "baggage": "plan=gold"}, {"customer": "zeta", "baggage": "plan=free"}, {"baggage": "plan=none"}} {
		env.Headers = headers
		env.Write(numbers("batch").New(fmt.Sprint(id), 0))
	}
	env.Settle()
	wantLines(t, sorted(&seen), "batch of 3 <nil>", "child-0 acme gold", "child-1 zeta free", "child-2  none",
		"marked-0 acme gold", "marked-1 zeta free", "marked-2  none", "sum")
}

func TestHandlerGetsNoHeaderOfTheContextThatRunsTheMesh(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var seen lines
	env.Mesh.Handle(mesh.Handle(numbers("reader"), record(&seen)))
	env.Go(func(ctx context.Context) error {
		return engine.Of(env.Mesh).Run(mesh.WithHeader(ctx, "tenant", "acme"))
	})
	must(t, engine.Of(env.Mesh).WaitStarted(t.Context()))
	env.Write(numbers("reader").New("1", 0))
	env.Settle()
	wantLines(t, seen.take(), "1")
}

func TestStatementRunsAfterTheNoteAndBeforeTheHandler(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var seen lines
	box := outbox.NewSQL(env.DB()).WithBeforeHandler(func(ctx context.Context, tx *sql.Tx) error {
		var tenant string
		var notes int
		err := tx.QueryRowContext(ctx, `select set_config('app.tenant', $1, true), (select count(*) from mesh.inbox)`, mesh.Header(ctx, "tenant")).Scan(&tenant, &notes)
		seen.add("notes", notes)
		if tenant == "" {
			return mesh.Permanent(errors.New("no tenant"))
		}
		return err
	})
	env.Handle(outbox.Handle(box, numbers("once"), func(ctx context.Context, tx *sql.Tx, _ mesh.Delivery[int]) error {
		var tenant string
		err := tx.QueryRowContext(ctx, `select current_setting('app.tenant')`).Scan(&tenant)
		seen.add("handler", tenant)
		return err
	}))
	id := env.Write(numbers("once").New("1", 0))
	env.Settle()
	env.RequireExhausted(id, "before the handler: no tenant")
	env.Headers = map[string]string{"tenant": "acme"}
	env.Write(numbers("once").New("2", 0))
	env.Settle()
	wantLines(t, seen.take(), "notes 1", "notes 1", "handler acme")
}

func TestWrongSettingsOfAClientAreRefused(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	guarded := env.Outbox.WithBeforeHandler(func(context.Context, pgx.Tx) error { return nil })
	wrong := env.Outbox.WithContextHeaders("flow-key")
	all := func(context.Context, pgx.Tx, mesh.Batch[int]) error { return nil }
	run := func(s mesh.Subscription, middleware ...mesh.Middleware) error {
		m, err := mesh.New(env.Mesh.Conn(), mesh.Config{Middleware: middleware})
		if err != nil {
			return err
		}
		m.Handle(s)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = engine.Of(m).WaitStarted(ctx); stop() }()
		return engine.Of(m).Run(ctx)
	}
	write := func(ctx context.Context, box outbox.Client[pgx.Tx]) error {
		return outbox.New(env.Pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
			_, err := box.Write(ctx, tx, numbers("reader").New("1", 0))
			return err
		})
	}
	_, sagaErr := saga.New(saga.Config{Pool: env.Pool, ContextHeaders: []string{"mesh-after"}})
	cases := map[string]error{
		"several tenants":     run(outbox.HandleBatch(guarded, numbers("batch"), all)),
		"1 of 1 is nil":       run(outbox.HandleBatch(env.Outbox, numbers("batch"), all), nil),
		"contextHeaders has":  run(outbox.HandleBatch(wrong, numbers("batch"), all)),
		`has "flow-key"`:      run(outbox.Handle(wrong, numbers("once"), func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil })),
		"belongs to the mesh": write(t.Context(), wrong),
		"headers.tenant":      write(requestOf(t, "a\nb"), env.Outbox.WithContextHeaders("tenant")),
		`has "mesh-after"`:    sagaErr,
	}
	for _, want := range slices.Sorted(maps.Keys(cases)) {
		if err := cases[want]; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSettingsOfAClientAddUp(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var seen lines
	note := func(name string) func(context.Context, pgx.Tx) error {
		return func(context.Context, pgx.Tx) error { seen.add(name); return nil }
	}
	base := env.Outbox.WithContextHeaders("tenant", "region").WithBeforeHandler(note("first"))
	box := base.WithContextHeaders("baggage", "region").WithBeforeHandler(note("second")).WithBeforeHandler(nil)
	_ = base.WithContextHeaders("other").WithBeforeHandler(note("of another client"))
	env.Handle(mesh.Handle(numbers("reader"), record(&seen)),
		outbox.Handle(box, numbers("once"), func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) error {
			_, err := box.Write(ctx, tx, numbers("reader").New("child", 0))
			return err
		}))
	env.Headers = map[string]string{"tenant": "acme", "baggage": "plan=gold"}
	env.Write(numbers("once").New("1", 0))
	env.Settle()
	wantLines(t, seen.take(), "first", "second", "child acme gold")
}

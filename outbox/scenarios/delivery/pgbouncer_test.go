//go:build full

package delivery

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestAllButTheRelayWorksThroughATransactionPool(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	mode := fixture.BouncerModes[0] // the others are tried with the relay in the pool, too
	direct, through, url := fixture.Bounced(t, mode)
	direct.Relay(outbox.RelayConfig{})
	chain(t, through, url, mode)
}

// The relay cannot listen there: it polls.
func TestRelayWorksThroughATransactionPool(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for _, mode := range fixture.BouncerModes {
		t.Run(mode.String(), func(t *testing.T) {
			t.Parallel()
			_, through, url := fixture.Bounced(t, mode)
			through.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
			chain(t, through, url, mode)
		})
	}
}

// chain writes, handles, lists and operates, all of it at once.
func chain(t *testing.T, env *meshtest.Env, url string, mode pgx.QueryExecMode) {
	t.Helper()
	var runs atomic.Int64
	var failing atomic.Bool
	failing.Store(true)
	once := fixture.QuickRetries(outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		if err := fixture.Effect(ctx, tx, d); err != nil {
			return err
		}
		if _, err := outbox.New(nil).Write(ctx, tx, meshtest.Event("bills")); err != nil {
			return err
		}
		if runs.Add(1)%10 == 0 && d.Attempt == 1 { // or one event may be the tenth until it is exhausted
			return errors.New("the tenth")
		}
		return nil
	}))
	var bills fixture.Sink
	m, _ := env.Handle(once, bills.On("bills"), mesh.Handle(mesh.RawRoute("doomed", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if failing.Load() {
			return mesh.Permanent(errors.New("it's \\ no"))
		}
		return nil
	}))

	stdCfg, err := pgx.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	stdCfg.DefaultQueryExecMode = mode
	std := stdlib.OpenDB(*stdCfg)
	pq, err := sql.Open("postgres", url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { std.Close(); pq.Close() })
	event := func(writer, i int) mesh.Event {
		e := fixture.Keyed(fmt.Sprintf("w:%d:%d", writer, i/2)) // each key twice
		e.ContentType = "application/octet-stream"
		e.Payload = []byte{0, 0xff, '\\', '\'', byte(i / 2)}
		e.Headers = map[string]string{"x-shop": `Z"ü'\rich`}
		e.MaxRetries = 5
		e.Time = time.Date(2001, 2, 3, 4, 5, 6, 7000, time.UTC)
		return e
	}
	viaSQL := func(db *sql.DB) func(mesh.Event) error {
		return func(e mesh.Event) error {
			tx, err := db.BeginTx(t.Context(), nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			if _, err := outbox.NewSQL(nil).Write(t.Context(), tx, e); err != nil {
				return err
			}
			return tx.Commit()
		}
	}
	ways := []func(mesh.Event) error{
		viaSQL(std), viaSQL(pq),
		func(e mesh.Event) error { return fixture.Write(t.Context(), env.Pool, e) },
		func(e mesh.Event) error {
			return outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
				w, err := outbox.New(nil).Write(t.Context(), tx, e)
				if err == nil && w[0].Differs {
					err = fmt.Errorf("differs: %+v", w[0])
				}
				return err
			})
		},
	}
	const each = 12
	var wg sync.WaitGroup
	for writer := range 3 * len(ways) {
		wg.Go(func() {
			for i := range each {
				if err := ways[writer%len(ways)](event(writer, i)); err != nil {
					t.Errorf("writer %d: %v", writer, err)
					return
				}
			}
		})
	}
	wg.Wait()
	orders := 3 * len(ways) * each / 2
	env.AwaitCount(outbox.StatusDispatched, 2*orders)
	if n := scan[int](t, env, `select count(*) from effect`); n != orders || fixture.InboxNotes(t, env) != orders || bills.Count() != orders {
		t.Errorf("%d effects, %d notes, %d bills of %d orders", n, fixture.InboxNotes(t, env), bills.Count(), orders)
	}

	all, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{Consumer: "orders", Status: outbox.StatusDispatched, Type: "order.created", AggregateType: "order", AggregateID: "O-1",
		CreatedFrom: time.Now().Add(-time.Hour), CreatedTo: time.Now().Add(time.Hour)}, 50, "")
	if err != nil || len(all.Items) != 50 || all.NextCursor == "" {
		t.Fatalf("%d rows, error %v", len(all.Items), err)
	}
	rest, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{IdempotencyKey: all.Items[0].IdempotencyKey}, 0, "")
	if err != nil || len(rest.Items) != 1 {
		t.Fatalf("%d rows, error %v", len(rest.Items), err)
	}
	row, attempts := env.Row(rest.Items[0].ID)
	if want := event(0, 0); !bytes.Equal(row.Payload[:4], want.Payload[:4]) || row.Headers["x-shop"] != want.Headers["x-shop"] || row.MaxRetries != 5 || !row.Time.Equal(want.Time) || len(attempts) != row.RetryCount {
		t.Errorf("row %+v, attempts %+v; want the event as written, and one attempt per failure", row, attempts)
	}

	op := fixture.Operator(env, m)
	act := operator.Action{By: "op", Reason: "it's time"}
	doomed := env.Write(meshtest.Event("doomed"), meshtest.Event("doomed"), meshtest.Event("nobody"), meshtest.Event("nobody"))
	for _, w := range doomed[:2] {
		env.AwaitStatus(w.Row.ID, outbox.StatusFailed)
	}
	failed, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{Status: outbox.StatusFailed}, 0, "")
	if err != nil || len(failed.Items) != 2 || failed.Items[0].ErrorMessage != `it's \ no` {
		t.Errorf("failed events %+v, error %v; want 2, with the handler's message", failed, err)
	}
	failing.Store(false)
	for i, do := range []func(context.Context, string, operator.Action) (store.Row, error){op.Replay, op.Skip, op.Dispatch, op.Fail} {
		if _, err := do(t.Context(), doomed[i].Row.ID, act); err != nil {
			t.Errorf("operation %d: %v", i, err)
		}
	}
	for i, status := range []string{outbox.StatusDispatched, outbox.StatusSkipped, outbox.StatusDispatched, outbox.StatusFailed} {
		env.AwaitStatus(doomed[i].Row.ID, status)
	}
}

func TestRelayLeavesNoSettingInAPoolersSession(t *testing.T) {
	t.Parallel()
	_, through, _ := fixture.Bounced(t, fixture.BouncerModes[0])
	var s fixture.Sink
	through.Handle(s.On("orders"))
	_, stop := through.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	through.AwaitStatus(through.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	stop()
	for range fixture.BouncerSessions { // each open transaction holds another one
		tx, err := through.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback(t.Context())
		var sorts string
		if err := tx.QueryRow(t.Context(), `show enable_sort`).Scan(&sorts); err != nil || sorts != "on" {
			t.Errorf("enable_sort is %q, %v", sorts, err)
		}
	}
}

//go:build full

package flow_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func databaseOnly(t *testing.T) *world {
	t.Parallel()
	return worldOn(t, meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate)))
}

func TestFlowStartsOnceAndOnlyWithItsTransaction(t *testing.T) {
	w, def := databaseOnly(t), define(reserveStep)
	rollback := errors.New("roll back")
	if err := w.inTx(func(tx pgx.Tx) error {
		return errors.Join(w.runner(def).Start(t.Context(), tx, "A", order{}), rollback)
	}); err.Error() != rollback.Error() {
		t.Fatal(err)
	}
	for id, o := range map[string]order{"": {}, "a\x00": {}, "large": {Item: strings.Repeat("x", 2<<20)}} {
		w.check(w.inTx(func(tx pgx.Tx) error { // commits although Start has failed
			if err := w.runner(def).Start(t.Context(), tx, id, o); !errors.As(err, new(*mesh.FieldError)) {
				t.Errorf("Start(%q): got %v, want a FieldError", id, err)
			}
			return nil
		}))
	}
	tables := []string{"mesh.flow", "mesh.outbox", "mesh.scheduled"}
	for _, table := range tables {
		w.wantCount(table, 0)
	}
	var wg sync.WaitGroup
	var started atomic.Int32
	for range 4 {
		wg.Go(func() {
			err := w.inTx(func(tx pgx.Tx) error {
				err := w.runner(def).Start(t.Context(), tx, "A", order{})
				if err == nil {
					started.Add(1)
				} else if errors.Is(err, flow.ErrExists) {
					return nil
				}
				return err
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if started.Load() != 1 {
		t.Errorf("%d calls started the flow, want 1", started.Load())
	}
	for _, table := range tables {
		w.wantCount(table, 1)
	}
	if r := w.row("A"); r.DueAt.Sub(r.StartedAt) != flow.DefaultWithin {
		t.Errorf("got the deadline %s after the start, want the default", r.DueAt.Sub(r.StartedAt))
	}
}

func TestFlowWithDatabaseSQLInAnotherSchema(t *testing.T) {
	w := newWorld(t)
	const schema outbox.Schema = "other"
	conn, err := w.Pool.Acquire(t.Context())
	w.check(err)
	err = schema.Migrate(t.Context(), conn.Conn())
	conn.Release()
	w.check(err)
	w.Relay(outbox.RelayConfig{Schema: schema})
	db := stdlib.OpenDB(*w.Pool.Config().ConnConfig)
	t.Cleanup(func() { _ = db.Close() })
	note := func(ctx context.Context, tx *sql.Tx, id, what string) error {
		_, err := tx.ExecContext(ctx, insertEffect, id, what)
		return err
	}
	end := func(ctx context.Context, tx *sql.Tx, f flow.Flow[order]) error { return note(ctx, tx, f.ID, ending(f)) }
	box := outbox.NewSQL(db).WithSchema(schema)
	orders := flow.New(box, define(reserveStep, chargeStep))
	orders.Done, orders.Undone = end, end
	w.Handle(orders.Subscription(),
		flow.Handle(box, reserve, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[item]) (flow.None, error) {
			return flow.None{}, note(ctx, tx, d.AggregateID, d.Type)
		}),
		flow.HandleUndo(box, release, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[item]) error {
			return note(ctx, tx, d.AggregateID, d.Type)
		}),
		flow.Handle(box, charge, func(_ context.Context, _ *sql.Tx, d mesh.Delivery[item]) (string, error) {
			if d.Data.Name == "dear" {
				return "", flow.Refused("no funds")
			}
			return "R", nil
		}))
	tx, err := db.BeginTx(t.Context(), nil)
	w.check(err)
	w.check(errors.Join(orders.Start(t.Context(), tx, "A", order{}), orders.Start(t.Context(), tx, "B", order{Item: "dear"}), tx.Commit()))
	for id, want := range map[string]flow.State{"A": flow.Done, "B": flow.Undone} {
		meshtest.Await(t, "flow "+id+" to end", func() bool {
			f, err := orders.Get(t.Context(), id)
			w.check(err)
			return f.State == want
		})
	}
	w.wantEffects("A", "reserve done(R)")
	w.wantEffects("B", "reserve release undone(charge: no funds)")
	w.wantCount("mesh.outbox", 0)
	w.wantCount("mesh.barrier", 0)
}

func TestRefusalUndoesTheEarlierStepsInReverseOrder(t *testing.T) {
	w := newWorld(t)
	cheap := flow.Ask(charge, func(order) item { return item{"fee"} }).Undo(refund).Named("fee")
	def := define(reserveStep, cheap, flow.Ask(reserve, itemOf).Named("without undo"), chargeStep)
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	w.start(def, "A", "dear")
	w.await("A", "undone")
	w.wantEffects("A", "reserve charge reserve refund release undone(charge: no funds)")
}

func TestTimedOutStepIsUndoneAndItsReplayedRequestHasNoEffect(t *testing.T) {
	w, def := newWorld(t), define(reserveStep, chargeStep.Within(15*time.Minute))
	subs := w.participants()
	subs[3] = flow.Handle(outbox.New(w.Pool), charge, func(context.Context, pgx.Tx, mesh.Delivery[item]) (string, error) {
		return "", mesh.Permanent(errors.New("broken"))
	})
	w.Handle(w.runner(def).Subscription())
	m, stop := w.Handle(subs...)
	w.start(def, "A", "book")
	w.await("A", "running charge")
	request := query[string](w, `select id::text from mesh.outbox where event_type = 'charge'`)
	w.AwaitStatus(request, outbox.StatusFailed)
	w.fire("A")
	w.await("A", "undone")
	stop()
	w.Handle(w.participants()...)
	_, err := operator.Operator{DB: w.Pool, Mesh: m}.Replay(t.Context(), request, operator.Action{By: "ada"})
	w.check(err)
	w.AwaitStatus(request, outbox.StatusDispatched)
	w.wantEffects("A", "reserve release undone(charge: no answer within 15m0s)")
}

// The participant has answered both flows, but their deadlines come first.
func TestTimedOutStepIsUndoneOnlyIfItHadItsEffect(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.Handle(w.participants()...)
	w.start(def, "A", "book")
	w.start(def, "B", "dear")
	meshtest.Await(t, "both answers", func() bool {
		return query[int](w, `select count(*) from mesh.outbox where consumer = 'flow-order'`) == 2
	})
	w.exec(`delete from mesh.outbox where consumer = 'flow-order'`)
	w.Handle(w.runner(def).Subscription())
	w.fire("A")
	w.fire("B")
	w.await("A", "undone")
	w.await("B", "undone")
	w.wantEffects("A", "charge refund undone(charge: no answer within 1h0m0s)")
	w.wantEffects("B", "undone(charge: no answer within 1h0m0s)")
}

func TestParticipantRepliesLater(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	callers := make(chan flow.Caller, 2)
	w.Handle(w.runner(def).Subscription(), flow.Handle(outbox.New(w.Pool), charge, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[item]) (string, error) {
		c, err := flow.CallerOf(d)
		if err != nil {
			return "", err
		}
		callers <- c
		return "", flow.ErrReplyLater
	}))
	w.start(def, "A", "book")
	w.start(def, "B", "book")
	meshtest.Await(t, "both requests to be handled", func() bool { return w.Count(outbox.StatusDispatched) == 2 })
	w.wantCount("mesh.outbox", 2)
	for range 2 {
		c := <-callers
		w.check(w.inTx(func(tx pgx.Tx) error {
			if c.AggregateID == "A" {
				return flow.Answer(t.Context(), outbox.New(w.Pool), tx, c, "late")
			}
			return flow.Answer(t.Context(), outbox.New(w.Pool), tx, c, flow.Refused("no\x00"))
		}))
	}
	w.await("A", "done")
	w.await("B", "undone")
	w.wantEffects("A", "done(late)")
	w.wantEffects("B", "undone(charge: no\ufffd)")
}

func TestDuplicateLateAndForeignRepliesChangeNothing(t *testing.T) {
	w, def := newWorld(t), define(chargeStep, reserveStep)
	w.Handle(w.runner(def).Subscription())
	w.start(def, "A", "book")
	w.start(def, "B", "book")
	w.deliver(answer("A", flowstate.TypeReplied, w.row("B").Steps[0].Key, `"foreign"`))
	w.deliver(answer("A", flowstate.TypeRefused, w.row("A").ID+"/2", `{}`)) // a step that was not asked yet
	w.answer("A", 0, flowstate.TypeReplied, `"first"`)
	w.answer("A", 0, flowstate.TypeReplied, `"second"`)
	w.fire("A")
	before := w.await("A", "undoing reserve")
	w.answer("A", 1, flowstate.TypeReplied, `{}`)
	w.answer("A", 1, flowstate.TypeRefused, `{}`)
	w.answer("A", 0, flowstate.TypeUndone, `{}`)
	w.deliver(answer(before.ID, flowstate.TypeTimer, "", fmt.Sprintf(`{"timer": %d}`, before.Timer))) // of a commit that a failover lost
	w.wantHistory("A", "started asked foreign foreign replied asked duplicate timed_out undo_asked late late late")
	if r := w.await("A", "undoing reserve"); r.TimerID != before.TimerID || !strings.Contains(string(r.Data), "first") {
		t.Errorf("got timer %s and data %s, want timer %s and the first receipt", r.TimerID, r.Data, before.TimerID)
	}
	w.wantHistory("B", "started asked")
}

func TestEarlyEventIsKeptOnlyIfItsFlowHasStarted(t *testing.T) {
	w, def := newWorld(t), define(reserveStep, shippedStep)
	w.start(def, "A", "book")
	w.ship("A")
	w.ship("B")
	w.ageLog(2, 26*time.Hour)
	w.exec(`update mesh.flow set progress = progress::jsonb || jsonb_build_object('startedAt', t, 'beganAt', t) from (select now() - interval '27 hours') v (t)`)
	w.Handle(w.runner(def).Subscription())
	w.AwaitCount(outbox.StatusDispatched, 2)
	w.start(def, "B", "book")
	w.Handle(w.participants()...)
	w.await("A", "done")
	w.wantHistory("A", "started asked kept replied done")
	w.wantEffects("A", "reserve done(T)")
	w.await("B", "running shipped")
	if dropped, err := w.store.Dropped(t.Context()); err != nil || len(dropped) != 1 || dropped[0].Events != 1 || dropped[0].EventType != "shipped" {
		t.Errorf("got the dropped events %+v, %v, want one of type shipped", dropped, err)
	}
}

// ageLog waits until the log has n events, and makes them older.
func (w *world) ageLog(n int, by time.Duration) {
	w.t.Helper()
	meshtest.Await(w.t, "the events to be numbered", func() bool { return query[int](w, `select count(position) from mesh.topic_event`) == n })
	w.exec(`update mesh.topic_event set numbered_at = numbered_at - $1::interval`, by)
}

func TestFirstSubscriptionLeavesOutEventsFromBeforeTheFlows(t *testing.T) {
	for _, first := range []string{"flow", "handler"} {
		t.Run(first, func(t *testing.T) {
			w, def := newWorld(t), define(shippedStep)
			w.ship("A")
			w.ageLog(1, 24*time.Hour)
			if first == "flow" {
				w.start(def, "A", "book")
			}
			w.Handle(w.runner(def).Subscription())
			meshtest.Await(t, "the subscriber", func() bool { return query[int](w, `select count(*) from mesh.topic_subscriber`) == 1 })
			w.start(def, "B", "book")
			w.ship("B")
			w.await("B", "done")
			w.wantCount("mesh.outbox where aggregate_id = 'A'", 0)
		})
	}
}

func TestReplyAndDeadlineThatRaceHaveOneWinner(t *testing.T) {
	w, def := newWorld(t), define(flow.Ask(charge, itemOf))
	w.start(def, "A", "book")
	w.Handle(w.runner(def).Subscription())
	// Both handlers read the flow while it is locked, unless they wait for the lock.
	lock, err := w.Pool.Begin(t.Context())
	w.check(err)
	defer func() { _ = lock.Rollback(context.Background()) }()
	_, err = lock.Exec(t.Context(), `select from mesh.flow for update`)
	w.check(err)
	w.Write(answer("A", flowstate.TypeReplied, w.row("A").Steps[0].Key, `"R"`))
	w.fire("A")
	meshtest.Await(t, "both handlers to wait", func() bool {
		return query[int](w, `select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock' and query like '%.flow %'`) == 2
	})
	w.check(lock.Rollback(t.Context()))
	w.AwaitCount(outbox.StatusDispatched, 2)
	w.wantCount("effect", 1)
	switch got := kinds(w.row("A").History); got {
	case "started asked replied done":
		w.wantCount("mesh.scheduled", 1) // its purge
	case "started asked timed_out undone late flagged":
		w.wantCount("mesh.scheduled", 0)
	default:
		t.Errorf("got the history %q, want one winner", got)
	}
}

func TestMistakesOfADefinitionAreReportedAtOnce(t *testing.T) {
	w := databaseOnly(t)
	def := define(chargeStep.Undo(release), chargeStep.Within(-1), nil, flow.Ask[order](flow.Request[item, string]{Type: "flow.x"}, nil).UndoWithin(time.Hour),
		shippedStep.Within(30*24*time.Hour), flow.Await[order](mesh.Topic[parcel]{Type: "flow.timer"}))
	def.Name = "two words"
	got := fmt.Sprint(w.inTx(func(tx pgx.Tx) error { return w.runner(def).Start(t.Context(), tx, "A", order{}) }))
	for _, want := range []string{"Name must be", "step 2: Within must be positive", "step 2: another step is called charge", "step 3 is nil",
		"step 4: request: mesh: consumer", "makes the request is nil", "undo: mesh: consumer", "needs the request's subscriber", "BarrierRetention is 672h", "are reserved"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %q in it", got, want)
		}
	}
}

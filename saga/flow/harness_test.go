package flow_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

type (
	order  struct{ Item, Receipt, Tracking string }
	item   struct{ Name string }
	parcel struct{ Tracking string }
)

var (
	reserve = flow.Request[item, flow.None]{Consumer: "depot", Type: "reserve"}
	release = flow.Undo[item]{Consumer: "depot", Type: "release"}
	charge  = flow.Request[item, string]{Consumer: "bank", Type: "charge"}
	refund  = flow.Undo[item]{Consumer: "bank", Type: "refund"}
	shipped = mesh.Topic[parcel]{Type: "shipped", AggregateType: "order"}

	reserveStep = flow.Ask(reserve, itemOf).Undo(release)
	chargeStep  = flow.Ask(charge, itemOf).Undo(refund).Apply(func(o *order, receipt string) { o.Receipt = receipt })
	shippedStep = flow.Await[order](shipped).Apply(func(o *order, p parcel) { o.Tracking = p.Tracking })
)

func itemOf(o order) item { return item{o.Item} }

func define(steps ...flow.Step[order]) flow.Definition[order] {
	return flow.Definition[order]{Name: "order", Steps: steps}
}

// runner returns a runner whose Done and Undone leave an effect.
func (w *world) runner(def flow.Definition[order]) flow.Runner[order, pgx.Tx] {
	r := flow.New(outbox.New(w.Pool), def)
	r.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[order]) error {
		return effect(ctx, tx, f.ID, ending(f))
	}
	r.Undone = r.Done
	return r
}

func ending(f flow.Flow[order]) string {
	if c := f.Cause; c != nil {
		return fmt.Sprintf("%s(%s: %s)", f.State, c.Step, c.Reason)
	}
	return fmt.Sprintf("%s(%s%s)", f.State, f.Data.Receipt, f.Data.Tracking)
}

const insertEffect = `insert into effect (flow, what) values ($1, $2)`

func effect(ctx context.Context, tx pgx.Tx, id, what string) error {
	_, err := tx.Exec(ctx, insertEffect, id, what)
	return err
}

// A world is one database with a relay.
type world struct {
	*meshtest.Env
	t     *testing.T
	store flowstore.Store
}

func newWorld(t *testing.T) *world {
	t.Parallel()
	return worldOn(t, meshtest.New(t))
}

func worldOn(t *testing.T, env *meshtest.Env) *world {
	w := &world{env, t, flowstore.Store{DB: env.Pool, Schema: outbox.DefaultSchema}}
	w.exec(`create table effect (n serial, flow text, what text)`)
	if env.NC != nil {
		w.Relay(outbox.RelayConfig{})
	}
	return w
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) exec(statement string, args ...any) {
	w.t.Helper()
	_, err := w.Pool.Exec(w.Context(), statement, args...)
	w.check(err)
}

func query[T any](w *world, statement string, args ...any) (v T) {
	w.t.Helper()
	w.check(w.Pool.QueryRow(w.Context(), statement, args...).Scan(&v))
	return v
}

func (w *world) inTx(fn func(pgx.Tx) error) error {
	return outbox.New(w.Pool).InTx(w.Context(), func(_ context.Context, tx pgx.Tx) error { return fn(tx) })
}

func (w *world) commitPublished(e mesh.Event) {
	w.check(w.inTx(func(tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(w.Context(), tx, e)
		return err
	}))
}

// participants leave an effect for each request and undo. The bank refuses the item "dear", after its effect.
func (w *world) participants() []mesh.Subscription {
	undo := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[item]) error {
		return effect(ctx, tx, d.AggregateID, d.Type)
	}
	box := outbox.New(w.Pool)
	return []mesh.Subscription{
		flow.Handle(box, reserve, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[item]) (flow.None, error) {
			return flow.None{}, effect(ctx, tx, d.AggregateID, d.Type)
		}),
		flow.HandleUndo(box, release, undo),
		flow.HandleUndo(box, refund, undo),
		flow.Handle(box, charge, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[item]) (string, error) {
			err := effect(ctx, tx, d.AggregateID, d.Type)
			if err == nil && d.Data.Name == "dear" {
				err = flow.Refused("no funds")
			}
			return "R", err
		}),
	}
}

func (w *world) start(def flow.Definition[order], id, item string) {
	w.t.Helper()
	w.check(w.inTx(func(tx pgx.Tx) error { return w.runner(def).Start(w.Context(), tx, id, order{Item: item}) }))
}

func (w *world) ship(id string) {
	w.t.Helper()
	w.commitPublished(shipped.New(id, parcel{"T"}))
}

func (w *world) row(id string) flowstore.Row {
	w.t.Helper()
	r, err := flowstore.Find(w.Context(), anydriver.PgxQuerier{DB: w.Pool}, "mesh", "order", id)
	if !errors.Is(err, flowstore.ErrNotFound) {
		w.check(err)
	}
	return r
}

// await waits until a flow's state, step and problem, joined by spaces, are want. A purged flow is "".
func (w *world) await(id, want string) (r flowstore.Row) {
	w.t.Helper()
	last := "?"
	meshtest.Await(w.t, fmt.Sprintf("flow %s to be %q", id, want), func() bool {
		r = w.row(id)
		got := strings.Join(strings.Fields(string(r.State)+" "+r.Step()+" "+r.Problem), " ")
		if got != last {
			last = got
			w.t.Logf("flow %s is %q %s", id, got, r.Error)
		}
		return got == want
	})
	return r
}

// fire makes a flow's timer due.
func (w *world) fire(id string) {
	w.t.Helper()
	w.exec(`update mesh.scheduled set not_before = now() where id = (select timer_id from mesh.flow where aggregate_id = $1)`, id)
}

func answer(id, eventType, key, payload string) mesh.Event {
	return mesh.Event{Consumer: "flow-order", Type: eventType, AggregateType: "order", AggregateID: id, Payload: []byte(payload),
		Headers: map[string]string{"flow-key": key}}
}

// deliver writes an event, and waits until it is handled.
func (w *world) deliver(e mesh.Event) {
	w.t.Helper()
	w.AwaitStatus(w.Write(e)[0].Row.ID, outbox.StatusDispatched)
}

// answer answers a step, counted from 0, in place of its participant.
func (w *world) answer(id string, step int, eventType, payload string) {
	w.t.Helper()
	w.deliver(answer(id, eventType, w.row(id).Steps[step].Key, payload))
}

func (w *world) act(id, action string) {
	w.t.Helper()
	_, err := w.store.Act(w.Context(), w.row(id).ID, flowstore.Action{Name: action, Actor: "ada", Reason: "asked"})
	w.check(err)
}

func (w *world) refusesAction(id, action, want string) {
	w.t.Helper()
	_, err := w.store.Act(w.Context(), w.row(id).ID, flowstore.Action{Name: action})
	if !errors.As(err, new(*flowstore.StateError)) || !strings.Contains(err.Error(), want) {
		w.t.Errorf("%s: got %v, want a StateError with %q", action, err, want)
	}
}

func (w *world) wantEffects(id, want string) {
	w.t.Helper()
	if got := query[string](w, `select coalesce(string_agg(what, ' ' order by n), '') from effect where flow = $1`, id); got != want {
		w.t.Errorf("flow %s has the effects %q, want %q", id, got, want)
	}
}

func kinds(history []flowstate.Entry) string {
	var all []string
	for _, e := range history {
		all = append(all, e.Kind)
	}
	return strings.Join(all, " ")
}

func (w *world) wantHistory(id, want string) {
	w.t.Helper()
	if got := kinds(w.row(id).History); got != want {
		w.t.Errorf("flow %s has the history %q, want %q", id, got, want)
	}
}

func (w *world) wantCount(from string, want int) {
	w.t.Helper()
	if got := query[int](w, `select count(*) from `+from); got != want {
		w.t.Errorf("%s has %d rows, want %d", from, got, want)
	}
}

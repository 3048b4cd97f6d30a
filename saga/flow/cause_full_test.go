//go:build full

package flow_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/message/lineage"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

var signUp = mesh.Route[flow.None]{Consumer: "accounts", Type: "signed.up"}

// lagging runs the flows as if they had been subscribed for a week, and a handler of sign-ups that starts them.
func (w *world) lagging(def flow.Definition[order]) {
	w.Handle(w.runner(def).Subscription(), outbox.Handle(outbox.New(w.Pool), signUp, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[flow.None]) error {
		return w.runner(def).Start(ctx, tx, d.AggregateID, order{})
	}))
	w.awaitRows("mesh.topic_subscriber", 1)
	w.exec(`update mesh.topic_subscriber set start_at = now() - interval '7 days'`)
}

// signedUp delivers a sign-up that happened some time ago.
func (w *world) signedUp(id string, ago time.Duration) {
	w.t.Helper()
	w.deliver(mesh.Event{Consumer: signUp.Consumer, Type: signUp.Type, AggregateType: "order", AggregateID: id, Payload: []byte(`{}`), Time: time.Now().Add(-ago)})
}

// shippedBeforeItsFlow publishes an event that finds no flow, and makes it older.
func (w *world) shippedBeforeItsFlow(id string, ago time.Duration) {
	w.t.Helper()
	w.publish(shipped.New(id, parcel{"T"}))
	w.exec(`update mesh.flow_kept set committed_by = now() - $2::interval where aggregate_id = $1 and kind <> 'purged'`, id, ago)
}

func TestFlowOfALaggingHandlerGetsTheEventsSinceItsCause(t *testing.T) {
	w := newWorld(t)
	w.lagging(define(shippedStep))
	w.shippedBeforeItsFlow("since", time.Hour)
	w.shippedBeforeItsFlow("before", 3*time.Hour)
	w.wantCount("mesh.scheduled", 0)
	w.signedUp("since", 2*time.Hour)
	w.await("since", "done")

	w.signedUp("before", 2*time.Hour)
	w.signedUp("not kept", 26*time.Hour)
	for id, want := range map[string]string{"before": "undone mismatch", "not kept": "undone mismatch"} {
		w.fire(id)
		w.await(id, want)
	}
}

func TestTimeoutFlagsAFlowWhoseEventsNobodyHasKept(t *testing.T) {
	for name, gap := range map[string]string{
		"the handler subscribed later": `update mesh.topic_subscriber set start_at = now() - interval '1 hour'`,
		"some were dropped at once":    `insert into mesh.flow_dropped values ('order', 'shipped', 3, 1, now() - interval '1 hour')`,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.lagging(define(shippedStep))
			w.exec(gap)
			w.signedUp("before the gap", 2*time.Hour)
			w.signedUp("after the gap", 30*time.Minute)
			for id, want := range map[string]string{"before the gap": "undone mismatch", "after the gap": "undone"} {
				w.fire(id)
				w.await(id, want)
			}
		})
	}
}

func TestCancelFlagsAFlowWhoseEventsNobodyHasKept(t *testing.T) {
	w, def := newWorld(t), define(chargeStep, shippedStep)
	w.lagging(def)
	w.Handle(w.participants()...)
	w.exec(`update mesh.topic_subscriber set start_at = now() - interval '1 hour'`)
	w.signedUp("before the gap", 2*time.Hour)
	w.signedUp("after the gap", 30*time.Minute)
	w.signedUp("shipped", 2*time.Hour)
	for id, want := range map[string]string{"before the gap": "undone mismatch", "after the gap": "undone"} {
		w.check(w.cancel(def, id))
		w.await(id, want)
	}
	w.ship("shipped")
	w.await("shipped", "done")
}

func TestKeptEventComesBeforeADeadlineThatHasPassed(t *testing.T) {
	w := newWorld(t)
	w.lagging(define(shippedStep.Until(func(order) time.Time { return time.Now().Add(-time.Minute) })))
	for _, id := range []string{"A", "B", "C", "D"} {
		w.shippedBeforeItsFlow(id, time.Hour)
		w.signedUp(id, 2*time.Hour)
		w.await(id, "done")
	}
}

func TestEventOfAnEarlierFlowWithTheSameIDDoesNotCount(t *testing.T) {
	w := newWorld(t)
	w.lagging(define(shippedStep))
	w.signedUp("A", 0)
	w.ship("A")
	w.await("A", "done")
	w.fire("A")
	w.await("A", "")
	w.shippedBeforeItsFlow("A", time.Hour) // as a rebuild sends it again
	w.signedUp("A", 2*time.Hour)
	w.fire("A")
	w.await("A", "undone")
}

func TestCauseOfAFlowIsNotItsAwaitedEvent(t *testing.T) {
	w, def := newWorld(t), define(shippedStep)
	w.lagging(def)
	w.publish(shipped.New("A", parcel{"T"}))
	w.Handle(outbox.HandleBatch(outbox.New(w.Pool), shipped.Subscriber("accounts2", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, b mesh.Batch[parcel]) error {
		return w.runner(def).Start(ctx, tx, b[0].AggregateID, order{})
	}))
	meshtest.Await(t, "the flow to get the event", func() bool { return len(w.row("A").History) > 2 })
	w.wantHistory("A", "started awaiting duplicate")
}

func TestStartAboveReadCommittedGetsAnEventThatItCannotSee(t *testing.T) {
	w, def := newWorld(t), define(shippedStep)
	w.Handle(w.runner(def).Subscription())
	w.check(pgx.BeginTxFunc(t.Context(), w.Pool, pgx.TxOptions{IsoLevel: pgx.Serializable}, func(tx pgx.Tx) error {
		w.check(w.runner(def).Start(t.Context(), tx, "A", order{}))
		w.publish(shipped.New("A", parcel{"T"}))
		return nil
	}))
	w.await("A", "done")
}

func TestRelayPurgesAndCountsTheEventsThatFoundNoFlow(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Tuning.PurgeInterval = 50 * time.Millisecond
	w := worldOn(t, env)
	w.Handle(w.runner(define(shippedStep)).Subscription())
	w.shippedBeforeItsFlow("young", 23*time.Hour)
	w.exec(`insert into mesh.flow_kept (event_id, committed_by, aggregate_id, definition, kind, event_type)
		select gen_random_uuid(), now() - interval '26 hours', n::text, 'order', case when n <= 2500 then 'flow.kept' else 'purged' end, 'shipped'
		from generate_series(1, 2600) n`)
	w.awaitRows("mesh.flow_kept", 1)
	if dropped, err := w.store.Dropped(t.Context()); err != nil || len(dropped) != 1 || dropped[0].Events != 2500 {
		t.Errorf("got the dropped events %+v, %v, want 2500", dropped, err)
	}
}

// loseFlows deletes all flows, as a restore would.
func (w *world) loseFlows() { w.exec(`delete from mesh.flow; delete from mesh.scheduled`) }

func TestOnlyALostFlowPassesItsKeysOn(t *testing.T) {
	w, def := newWorld(t), define(chargeStep)
	w.Handle(append(w.participants(), w.runner(def).Subscription())...)
	run := func(cause lineage.Origin) {
		ctx := lineage.Handling(t.Context(), lineage.Cause{ID: cause.ID}, cause)
		w.check(w.inTx(func(tx pgx.Tx) error { return w.runner(def).Start(ctx, tx, "A", order{}) }))
		w.await("A", "done")
		if err := w.inTx(func(tx pgx.Tx) error { return w.runner(def).Start(ctx, tx, "A", order{}) }); !errors.Is(err, flow.ErrExists) {
			t.Errorf("a second Start: got %v, want ErrExists", err)
		}
	}
	cause := lineage.Origin{ID: uuid.Must(uuid.NewV7()).String(), Time: time.Now()}
	run(cause)
	w.loseFlows()
	cause.Time = cause.Time.Add(time.Minute) // as a scheduled event that is due again
	run(cause)
	w.wantCount("effect where what = 'charge'", 1)

	w.fire("A")
	w.await("A", "")
	run(cause) // as a replay or a rebuild after the purge
	w.wantCount("effect where what = 'charge'", 2)

	w.loseFlows()
	run(lineage.Origin{ID: uuid.Must(uuid.NewV7()).String(), Time: cause.Time})
	w.wantCount("effect where what = 'charge'", 3)

	old := lineage.Origin{ID: uuid.NewString(), Time: time.Now().Add(-8 * 24 * time.Hour)}
	for range 2 { // the purge of such a flow leaves no note
		w.loseFlows()
		run(old)
	}
	w.wantCount("effect where what = 'charge'", 5)
}

func TestFlowThatAnotherFlowStartsKeepsItsKeys(t *testing.T) {
	w, def := newWorld(t), define(shippedStep)
	start := func(ctx context.Context, tx pgx.Tx, id string) error {
		return w.runner(def).Start(ctx, tx, id, order{})
	}
	parent := flow.New(outbox.New(w.Pool), flow.Definition[order]{Name: "parent", Steps: []flow.Step[order]{chargeStep}})
	parent.Done = func(ctx context.Context, tx pgx.Tx, _ flow.Flow[order]) error { return start(ctx, tx, "by Done") }
	w.check(w.inTx(func(tx pgx.Tx) error { return parent.Start(t.Context(), tx, "P", order{}) }))
	w.exec(`create table backup as table mesh.flow`)
	w.Handle(parent.Subscription(), flow.Handle(outbox.New(w.Pool), charge, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[item]) (string, error) {
		return "R", start(ctx, tx, "by a participant")
	}))
	ids := func() [2]string {
		return [2]string{w.await("by Done", "running shipped").ID, w.await("by a participant", "running shipped").ID}
	}
	first := ids()
	w.exec(`delete from mesh.flow; delete from mesh.barrier; insert into mesh.flow table backup`)
	_, err := w.store.Act(t.Context(), query[string](w, `select id::text from backup`), flowstore.Action{Name: flowstate.ActionRetry})
	w.check(err)
	if again := ids(); again != first {
		t.Errorf("the flows are %s, want %s again", again, first)
	}
}

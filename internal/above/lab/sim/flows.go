package sim

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// flows ships orders: it reserves stock, collects 100 cents, and waits for the parcel.
var flows = feature{
	name:  "flows",
	words: map[string]string{"subscription": "flow-ship depot payments", "consumer": "flow-ship depot payments"},
	settings: map[string]string{
		"field": "cents", // the name of the amount in the flow's data
	},
	ops: []op{
		{"flow {new} order={1|2|3} script={||decline|later|later|fail|keep} tx={tx}", 6, startFlow},
		{"ship {1|2|3} of={|||return} in={outbox} tx={tx}", 5, ship},
		{"answer {mark} with={reply|refusal}", 3, answerLater},
		{"retry-flow {mark}", 1, onFlow(func(api *client.Client, id string) (client.FlowDetail, error) {
			return api.RetryFlow(call(), id, client.Action{})
		})},
		{"undo-flow {mark}", 1, onFlow(func(api *client.Client, id string) (client.FlowDetail, error) {
			return api.UndoFlow(call(), id, client.FlowDecision{Reason: "the history says so"})
		})},
		{"rebuild-flow", 1, func(w *world, _ line) bool {
			answer, err := w.admin(w.databases[0]).RebuildSubscriber(call(), "flow-ship", client.TopicRebuildAction{From: "oldest", Force: true})
			if r := w.readerOrStandIn("flow-ship"); !refused(err) {
				r.stopped = "paused"
				w.disturb(anyMark)
				w.resume(r)
			}
			return answer.Done
		}},
		{"restore-payments {mark}", 1, restorePayments},
		{"rename-field", 1, func(w *world, _ line) bool { return w.deploy("field", "amount") }},
	},
	subscriptions: flowSubscriptions,
	repair: func(w *world) {
		pauses.repair(w) // of a rebuild
		api := w.admin(w.databases[0])
		list, _ := all(api.Flows(call(), client.ListFlowsParams{State: client.FlowsDead})) // the next round tries again
		for _, f := range list {
			_, _ = api.RetryFlow(call(), f.Id, client.Action{})
		}
	},
	atRest: checkFlows,
}

const (
	price      = 100
	stepWithin = 40 * time.Second
)

// shipment is the flow's data. In renamed, a deploy has renamed a field.
type (
	shipment struct {
		Mark, Script string
		Cents        int `json:"cents"`
	}
	renamed struct {
		Mark, Script string
		Cents        int `json:"amount"`
	}
)

var (
	reserve = flow.Request[shipment, flow.None]{Consumer: "depot", Type: "stock.reserve"}
	release = flow.Undo[shipment]{Consumer: "depot", Type: "stock.release"}
	collect = flow.Request[shipment, flow.None]{Consumer: "payments", Type: "payment.collect"}
	refund  = flow.Undo[shipment]{Consumer: "payments", Type: "payment.refund"}
	shipped = mesh.Topic[flow.None]{Type: "parcel.shipped", AggregateType: "order"}
)

// shipping returns the runner of the flow, whose ends leave effects.
func shipping[S shipment | renamed](pool *pgxpool.Pool) flow.Runner[S, pgx.Tx] {
	request := func(s S) shipment { return shipment(s) }
	r := flow.New(outbox.New(pool), flow.Definition[S]{Name: "ship", AggregateType: "order", MaxAttempts: maxAttempts, Retention: time.Minute, Steps: []flow.Step[S]{
		flow.Ask(reserve, request).Within(stepWithin).Undo(release).UndoWithin(stepWithin),
		flow.Ask(collect, request).Within(stepWithin).Undo(refund).UndoWithin(stepWithin),
		flow.Await[S](shipped).Within(stepWithin),
	}})
	r.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[S]) error {
		return addEffect(ctx, tx, "done", shipment(f.Data).Mark, false, 1, time.Now())
	}
	r.Undone = func(ctx context.Context, tx pgx.Tx, f flow.Flow[S]) error {
		if f.Cause.TimedOut {
			if err := addEffect(ctx, tx, "timeout of "+f.Cause.Step, shipment(f.Data).Mark, false, 1, time.Now()); err != nil {
				return err
			}
		}
		return addEffect(ctx, tx, "undone", shipment(f.Data).Mark, false, 1, time.Now())
	}
	return r
}

func flowSubscriptions(w *world, i *instance) []mesh.Subscription {
	box, state := outbox.New(i.home()), stateOf[flowState](w)
	book := func(ctx context.Context, tx pgx.Tx, account string, s shipment, amount int) error {
		i.log.Info().Msgf("%s of %s changes by %d", account, s.Mark, amount)
		return addEffect(ctx, tx, account, s.Mark, false, amount, time.Now())
	}
	subs := []mesh.Subscription{
		shipping[shipment](i.pools[w.databases[0]]).Subscription(),
		flow.Handle(box, reserve, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[shipment]) (flow.None, error) {
			return flow.None{}, book(ctx, tx, "stock", d.Data, 1)
		}),
		flow.HandleUndo(box, release, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[shipment]) error {
			if d.Data.Script == "keep" && !w.mended.Load() {
				return flow.Refused("the depot is closed")
			}
			return book(ctx, tx, "stock", d.Data, -1)
		}),
		flow.Handle(box, collect, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[shipment]) (flow.None, error) {
			err := book(ctx, tx, "money", d.Data, d.Data.Cents)
			switch script := d.Data.Script; {
			case err != nil:
			case script == "decline" && !stateOf[declined](w).twice(d.Data.Mark):
				err = flow.Refused("no funds")
			case script == "fail" && !w.mended.Load():
				err = errScript
			case script == "later":
				state.callers.Store(d.Data.Mark, must(flow.CallerOf(d)))
				err = flow.ErrReplyLater
			}
			return flow.None{}, err
		}),
		flow.HandleUndo(box, refund, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[shipment]) error {
			return book(ctx, tx, "money", d.Data, -d.Data.Cents)
		}),
	}
	if i.settings["field"] == "amount" {
		subs[0] = shipping[renamed](i.pools[w.databases[0]]).Subscription()
	}
	for n := range subs[1:] {
		subs[n+1].MaxAttempts, subs[n+1].Backoff, subs[n+1].Concurrency = maxAttempts, mesh.Backoff{Cap: 4 * time.Second}, 2
	}
	return subs
}

// declined has the marks whose payment was declined. Their next try succeeds.
type declined struct{ marks sync.Map }

func (d *declined) twice(mark string) bool {
	_, again := d.marks.LoadOrStore(mark, true)
	return again
}

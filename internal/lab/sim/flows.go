package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// flows ships orders: it reserves stock, collects 100 cents, and waits for the parcel. With steps=all, the payment is
// optional, the flow may sleep, the parcel may be lost, and an invoice follows the point of no return.
var flows = feature{
	name: "flows", often: true,
	words: map[string]string{
		"subscription": "flow-ship depot payments", "consumer": "flow-ship depot payments", "order": "1 2 3",
		"change":       "steps=all steps=plain field=converted field=amount field=mills",
		"steps-asking": "handler:commit handler:commit handler:outcome handler:ack relay:event relay:commit", "steps-ship": "handler:commit relay:commit relay:event",
	},
	settings: map[string]string{
		// field is the name of the amount in the flow's data. "converted" is "amount" with a Convert, and "mills" is "cents"
		// in another unit, with a Version.
		"field":   "cents",
		"steps":   "plain all",
		"late":    "flag call",
		"gateway": "no yes yes yes", // the flow first charges a card
	},
	ops: []op{
		{"flow {new} order={order} script={||decline|later|later|fail|keep|free|nap|unbilled|unrecorded} card={|lost|lost|mute|slow|declined} lag={|||5s|90s} tx={tx} by={|canary}", 6, startFlow},
		{"cancel-flow {mark} tx={tx}", 2, cancelFlow},
		{"extend-nap {mark} tx={tx}", 1, extendNap},
		{"mislay {order} in={outbox}", 1, mislay},
		{"ship {order} of={|||return} in={outbox} tx={tx}", 5, ship},
		{"answer {mark} with={reply|refusal}", 3, answerLater},
		{"retry-flow {mark}", 1, onFlow(func(api *client.Client, id string) (client.FlowDetail, error) {
			return api.RetryFlow(call(), id, client.Action{})
		})},
		{"undo-flow {mark}", 1, onFlow(func(api *client.Client, id string) (client.FlowDetail, error) {
			return api.UndoFlow(call(), id, client.FlowDecision{Reason: "the history says so"})
		})},
		{"rebuild-flow", 1, func(w *world, _ line) bool { return w.rebuildFlows() }},
		{"restore-payments {mark}", 1, restorePayments},
		{"rename-field", 1, func(w *world, _ line) bool { return w.deploy("field", "amount") }},
		{"convert-field", 1, func(w *world, _ line) bool { return w.deploy("field", "converted") }},
		{"upgrade-field", 1, func(w *world, _ line) bool { return w.deploy("field", "mills") }},
	},
	situations: []situation{
		{name: "asking", lines: "flow {new} order={order} script=later; until {mark} paid"},
		{name: "awaiting", lines: "flow {new} order={order} script={||nap|unbilled|unrecorded} by={|canary}; until {mark} paid; wait 300ms"},
		{name: "undoing", lines: "flow {new} order={order} script={keep|keep|}; until {mark} paid; cancel-flow {mark}; wait {10ms|300ms}"},
		{name: "charging", lines: "flow {new} order={order} card={lost|mute|slow}; wait {300ms|3s}"},
		{name: "unheard", lines: "pause flow-ship; wait 2s; flow {new} order={order}; wait 1s; ...; resume flow-ship"},
		{name: "shipped", lines: "ship {order} in={outbox}; wait {1s|3s|11s}; flow {new} order={order} lag={||5s|90s}"},
	},
	next: map[string]string{
		"asking": "ship ship answer cancel-flow undo-flow", "awaiting": "ship ship mislay cancel-flow undo-flow rebuild-flow restore-payments extend-nap",
		"charging": "cancel-flow cancel-flow undo-flow ship",
		"undoing":  "ship answer retry-flow", "ship": "ship answer cancel-flow", "unhandled": "shipped shipped asking", "unrelayed": "shipped", "deploying": "asking awaiting awaiting",
	},
	states: map[string]func(*world, string) bool{"paid": func(w *world, mark string) bool {
		time.Sleep(90 * time.Millisecond) // it takes a query
		return w.observe().balance("money", mark) > 0
	}},
	subscriptions: flowSubscriptions,
	repair: func(w *world) {
		if stateOf[flowState](w).rebuilding {
			w.rebuildFlows()
		}
		// A lost store may forget a resume that no relay has seen. Then the operator is asked again.
		if sub, err := w.admin(w.databases[0]).GetSubscription(call(), "flow-ship"); err == nil && len(sub.AwaitsEmptying) > 0 {
			w.readerOrStandIn("flow-ship").stopped = "paused"
		}
		pauses.repair(w) // of a rebuild
		deployForAllFlows(w)
		api := w.admin(w.databases[0])
		list, _ := all(api.Flows(call())) // the next round tries again
		for _, f := range list {
			if f.State == client.FlowDead || f.Problem == "newer_data" || f.Problem == "code_failed" {
				_, _ = api.RetryFlow(call(), f.Id, client.Action{})
			}
		}
	},
	atRest: checkFlows,
}

const (
	price      = 100
	stepWithin = 40 * time.Second
	nap        = 20 * time.Second
)

// shipment is the flow's data. In renamed, a deploy has renamed a field. In mills, it has changed that field's unit.
type (
	shipment struct {
		Mark, Script, Card string
		Began              time.Time
		Cents              int `json:"cents"`
	}
	renamed struct {
		Mark, Script, Card string
		Began              time.Time
		Cents              int `json:"amount"`
	}
	mills shipment

	flowData interface{ shipment | renamed | mills }
)

const millsPerCent = 10

func inCents[S flowData](data S) shipment {
	s := shipment(data)
	if _, ok := any(data).(mills); ok {
		s.Cents /= millsPerCent
	}
	return s
}

func inMills(s shipment) mills {
	s.Cents *= millsPerCent
	return mills(s)
}

var (
	reserve = flow.Request[shipment, flow.None]{Consumer: "depot", Type: "stock.reserve"}
	release = flow.Undo[shipment]{Consumer: "depot", Type: "stock.release"}
	collect = flow.Request[shipment, flow.None]{Consumer: "payments", Type: "payment.collect"}
	refund  = flow.Undo[shipment]{Consumer: "payments", Type: "payment.refund"}
	shipped = mesh.Topic[flow.None]{Type: "parcel.shipped", AggregateType: "order"}
	mislaid = mesh.Topic[flow.None]{Type: "parcel.mislaid", AggregateType: "order"}
	invoice = flow.Request[shipment, flow.None]{Consumer: "payments", Type: "invoice.send"}
)

// shipping returns the runner of the flow, whose ends leave effects.
func shipping[S flowData](w *world, pool *pgxpool.Pool, settings settings) flow.Runner[S, pgx.Tx] {
	request := inCents[S]
	r := flow.New(outbox.New(pool), flow.Definition[S]{Name: "ship", AggregateType: "order", MaxAttempts: unlessDefaults(settings, maxAttempts), Retention: time.Minute, Steps: []flow.Step[S]{
		flow.Ask(reserve, request).Within(stepWithin).Undo(release).UndoWithin(stepWithin),
		flow.Ask(collect, request).Within(stepWithin).Undo(refund).UndoWithin(stepWithin),
		flow.Await[S](shipped).Within(stepWithin),
	}})
	if steps := &r.Definition.Steps; settings["steps"] == "all" {
		has := func(script string) func(S) bool { return func(s S) bool { return shipment(s).Script == script } }
		refuse := func(S, flow.None) error { return flow.Refused("the parcel is lost") }
		*steps = []flow.Step[S]{
			(*steps)[0],
			flow.Ask(collect, request).If(func(s S) bool { return !has("free")(s) }).Within(stepWithin).Undo(refund).UndoWithin(stepWithin),
			flow.Sleep[S](0).If(has("nap")).Until(func(s S) time.Time { return shipment(s).Began.Add(nap) }),
			flow.Await[S](shipped).Or(flow.Await[S](mislaid).Check(refuse)).Within(stepWithin),
			flow.NoReturn[S](),
			flow.Ask(invoice, request).Within(stepWithin),
		}
	}
	if settings["gateway"] == "yes" {
		charging := flow.Ask(chargeCard, request).Within(stepWithin).Undo(refundCard).UndoWithin(stepWithin)
		r.Definition.Steps = append([]flow.Step[S]{charging}, r.Definition.Steps...)
	}
	if settings["field"] == "mills" {
		r.Definition.Version = 1
		r.Definition.Upgrade = func(_ int, stored json.RawMessage) (S, error) {
			var old struct {
				shipment
				Amount int `json:"amount"`
			}
			err := json.Unmarshal(stored, &old)
			old.Cents = cmp.Or(old.Amount, old.Cents)
			return S(inMills(old.shipment)), err
		}
	}
	if settings["field"] == "converted" {
		r.Definition.Convert = func(stored json.RawMessage) (S, error) {
			var old shipment
			err := json.Unmarshal(stored, &old)
			return S(old), err
		}
	}
	if settings["late"] == "call" {
		r.Late = func(ctx context.Context, tx pgx.Tx, f flow.Flow[S], l flow.Late) error {
			return addEffect(ctx, tx, "late "+l.Event.Type, shipment(f.Data).Mark, false, 1, time.Now())
		}
	}
	r.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[S]) error {
		if shipment(f.Data).Script == "unrecorded" && !w.mended.Load() {
			return errScript
		}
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
		shipping[shipment](w, i.pools[w.databases[0]], i.settings).Subscription(),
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
		flow.Handle(box, invoice, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[shipment]) (flow.None, error) {
			if d.Data.Script == "unbilled" && !w.mended.Load() {
				return flow.None{}, flow.Refused("no address")
			}
			return flow.None{}, book(ctx, tx, "invoice", d.Data, 1)
		}),
	}
	switch i.settings["field"] {
	case "amount", "converted":
		subs[0] = shipping[renamed](w, i.pools[w.databases[0]], i.settings).Subscription()
	case "mills":
		subs[0] = shipping[mills](w, i.pools[w.databases[0]], i.settings).Subscription()
	}
	if i.settings["gateway"] == "yes" {
		subs = append(subs, cardSubscriptions(w, box)...)
	}
	for n := range subs[1:] {
		subs[n+1].MaxAttempts = unlessDefaults(i.settings, maxAttempts)
		subs[n+1].Backoff = mesh.Backoff{Cap: 4 * time.Second}
		subs[n+1].Concurrency = unlessDefaults(i.settings, ownConcurrency)
	}
	return subs
}

// declined has the marks whose payment was declined. Their next try succeeds.
type declined struct{ marks sync.Map }

func (d *declined) twice(mark string) bool {
	_, again := d.marks.LoadOrStore(mark, true)
	return again
}

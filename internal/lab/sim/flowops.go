package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/message/lineage"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

func startFlow(w *world, l line) bool {
	r, state := &flowRecord{mark: l.target(), order: cmp.Or(l.arg("order"), "1"), script: l.arg("script"), began: time.Now()}, stateOf[flowState](w)
	lag, _ := time.ParseDuration(l.arg("lag")) // of the handler that starts the flow
	r.caused = r.began.Add(-lag)
	r.napEnds = r.began.Add(nap)
	r.reusesID = slices.ContainsFunc(state.flows, func(earlier *flowRecord) bool { return earlier.order == r.order })
	version := w.settings
	if l.arg("by") == "canary" {
		version = w.settingsOf(w.process(canaryName))
	}
	r.steps = version["steps"]
	r.field = version["field"]
	state.flows = append(state.flows, r)
	exists, data := false, shipment{Mark: r.mark, Script: r.script, Card: l.arg("card"), Began: r.began, Cents: price}
	w.transact(l, func(ctx context.Context, tx pgx.Tx) (err error) {
		ctx = mesh.WithTraceID(ctx, r.mark)
		if lag > 0 {
			ctx = lineage.Handling(ctx, lineage.Cause{}, lineage.Origin{ID: r.mark, Age: time.Since(r.caused)})
		}
		switch pool := w.databases[0].pool; version["field"] {
		case "cents":
			err = shipping[shipment](w, pool, version).Start(ctx, tx, r.order, data)
		case "mills":
			err = shipping[mills](w, pool, version).Start(ctx, tx, r.order, inMills(data))
		default:
			err = shipping[renamed](w, pool, version).Start(ctx, tx, r.order, renamed(data))
		}
		exists = errors.Is(err, flow.ErrExists)
		if exists {
			return nil
		}
		return err
	}, func() {
		if !exists {
			r.committed = time.Now()
		}
	})
	return !r.committed.IsZero()
}

// cancelFlow is a customer who cancels the order of a flow. That may reach a later flow of the same order.
func cancelFlow(w *world, l line) bool {
	state := stateOf[flowState](w)
	i := slices.IndexFunc(state.flows, func(r *flowRecord) bool { return r.mark == l.target() })
	if i < 0 {
		return false
	}
	var mark string
	var answer error
	w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		answer = shipping[shipment](w, w.databases[0].pool, w.settings).Cancel(ctx, tx, state.flows[i].order, "the customer cancels")
		switch {
		case errors.Is(answer, flow.ErrNotFound):
			return nil
		case answer != nil && !errors.Is(answer, flow.ErrTooLate):
			return answer
		}
		return tx.QueryRow(ctx, `select trace_id from mesh.flow where aggregate_id = $1`, state.flows[i].order).Scan(&mark)
	}, func() {
		for _, r := range state.flows {
			if r.mark == mark {
				r.cancelled = r.cancelled || answer == nil
				r.tooLate = r.tooLate || answer != nil
			}
		}
	})
	return mark != ""
}

// extendNap is a customer who wants the parcel later. That may reach a later flow of the same order.
func extendNap(w *world, l line) bool {
	state := stateOf[flowState](w)
	i := slices.IndexFunc(state.flows, func(r *flowRecord) bool { return r.mark == l.target() })
	if i < 0 || w.settings["field"] != "cents" {
		return false
	}
	runner, order := shipping[shipment](w, w.databases[0].pool, w.settings), state.flows[i].order
	var moved flow.Flow[shipment]
	w.transact(l, func(ctx context.Context, tx pgx.Tx) (err error) {
		// A refusal, such as of a flow that has ended, leaves the transaction usable.
		if runner.Update(ctx, tx, order, func(s *shipment) { s.Began = s.Began.Add(nap) }) == nil {
			moved, err = runner.GetTx(ctx, tx, order)
		}
		return err
	}, func() {
		for _, r := range state.flows {
			if r.mark == moved.Data.Mark && moved.Step != shipped.Type && moved.Step != invoice.Type && moved.Step != "" {
				r.napEnds = moved.Data.Began.Add(nap)
			}
		}
	})
	return moved.ID != ""
}

// mislay publishes that the parcel of an order is lost.
func mislay(w *world, l line) bool {
	w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(ctx, tx, mislaid.New(l.target(), flow.None{}))
		return err
	}, func() {
		state := stateOf[flowState](w)
		state.mislaid = append(state.mislaid, l.target())
	})
	return false
}

// ship publishes that a parcel has left, for an order or for a return with the same id.
func ship(w *world, l line) bool {
	e, state := shipped.New(l.target(), flow.None{}), stateOf[flowState](w)
	e.AggregateType = cmp.Or(l.arg("of"), "order")
	w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(ctx, tx, e)
		return err
	}, func() {
		if e.AggregateType == "order" {
			state.parcels = append(state.parcels, &parcel{w.database(l.arg("in")), l.target(), time.Now()})
		}
	})
	return false
}

// answerLater is a person's decision about a payment. A refusal takes back what the participant did, as the manual says.
func answerLater(w *world, l line) bool {
	mark, callers := l.target(), &stateOf[flowState](w).callers
	caller, ok := callers.Load(mark)
	if !ok || !slices.ContainsFunc(w.observe().effectsOf("money", mark), func(e effect) bool { return e.Amount > 0 }) {
		return false
	}
	return w.transact(line{"answer", "in=" + w.settings["home"]}, func(ctx context.Context, tx pgx.Tx) error {
		if l.arg("with") != "refusal" {
			return flow.Answer(ctx, outbox.New(nil), tx, caller.(flow.Caller), flow.None{})
		}
		if err := addEffect(ctx, tx, "money", mark, false, -price, time.Now()); err != nil {
			return err
		}
		return flow.Answer(ctx, outbox.New(nil), tx, caller.(flow.Caller), flow.Refused("a person says no"))
	}, func() { callers.Delete(mark) })
}

// restorePayments sets the participant's database back to before a flow's payment, as an older dump would, and then
// refills it as the runbook says.
func restorePayments(w *world, l line) bool {
	home := w.database(w.settings["home"])
	rows, _ := all(w.admin(w.databases[0]).Events(call(), client.ListEventsParams{TraceId: l.target(), Consumer: []string{collect.Consumer}}))
	if len(rows) != 1 || rows[0].EventType != collect.Type || !settled(rows[0]) || !w.isWell() || len(*stateOf[operatorTraps](w)) > 0 {
		return false
	}
	if time.Since(w.readerOrStandIn(collect.Consumer).refilledAt) <= w.settings.duration("dedupe") {
		return false // the stream would drop this refill as a repeat of the last
	}
	request, err := w.admin(w.databases[0]).GetEvent(call(), rows[0].Id)
	if err != nil {
		return false
	}
	w.disturb(l.target())
	check(pgx.BeginFunc(call(), home.pool, func(tx pgx.Tx) error {
		must(tx.Exec(call(), `delete from effect where reader = 'money' and mark = $1`, l.target()))
		must(tx.Exec(call(), `delete from mesh.inbox where event_id::text = $1`, rows[0].Id))
		must(tx.Exec(call(), `delete from mesh.barrier where key = $1`, request.Headers["flow-key"]))
		return nil
	}))
	return refill(w, line{"refill", collect.Consumer})
}

// rebuildFlows sends the flows' consumer its awaited events again.
func (w *world) rebuildFlows() bool {
	answer, err := w.admin(w.databases[0]).RebuildSubscriber(call(), "flow-ship", client.TopicRebuildAction{From: "oldest", Force: true})
	if r := w.readerOrStandIn("flow-ship"); !refused(err) {
		r.stopped = "paused"
		stateOf[flowState](w).rebuilding = !answer.Done
		w.disturb(anyMark)
		w.resume(r)
	}
	return answer.Done
}

func onFlow(act func(*client.Client, string) (client.FlowDetail, error)) func(*world, line) bool {
	return func(w *world, l line) bool {
		api := w.admin(w.databases[0])
		list, _ := all(api.Flows(call(), client.ListFlowsParams{TraceId: l.target()}))
		if len(list) == 0 {
			return false
		}
		_, err := act(api, list[0].Id)
		for _, r := range stateOf[flowState](w).flows {
			if r.mark == l.target() && err == nil && l.verb() == "retry-flow" {
				r.retried = time.Now()
			}
		}
		return err == nil
	}
}

// eraseFlows notes that an operator has erased an order.
func (w *world) eraseFlows(order string) {
	for _, r := range stateOf[flowState](w).flows {
		r.erased = r.erased || r.order == order
	}
}

// deployForAllFlows deploys the version that understands every flow. A version may have started a flow although none of
// its handlers has run.
func deployForAllFlows(w *world) {
	used := map[string]bool{}
	for _, s := range w.observe().launches {
		used[s.settings["field"]] = true
		used[s.settings["steps"]] = true
	}
	for _, r := range stateOf[flowState](w).flows {
		used[r.field] = true
		used[r.steps] = true
	}

	switch {
	case used["mills"]:
		w.deploy("field", "mills")
	case used["amount"] || used["converted"]:
		w.deploy("field", "converted")
	}
	if used["all"] {
		w.deploy("steps", "all")
	}
}

package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

type flowState struct {
	flows     []*flowRecord
	parcels   []*parcel
	callers   sync.Map             // of the payments that wait for a person, by mark
	disturbed map[string]time.Time // when an operator last held up the events of a mark, or of anyMark
}

type flowRecord struct {
	mark, order, script string
	began, committed    time.Time // of the transaction that starts it
	retried             time.Time
}

type parcel struct {
	order     string
	committed time.Time
}

// disturb notes that an operator has done something that can make a flow miss a deadline.
func (w *world) disturb(mark string) {
	state := stateOf[flowState](w)
	if state.disturbed == nil {
		state.disturbed = map[string]time.Time{}
	}
	state.disturbed[mark] = time.Now()
}

func startFlow(w *world, l line) bool {
	r, state := &flowRecord{mark: l.target(), order: cmp.Or(l.arg("order"), "1"), script: l.arg("script"), began: time.Now()}, stateOf[flowState](w)
	state.flows = append(state.flows, r)
	exists, data := false, shipment{Mark: r.mark, Script: r.script, Cents: price}
	w.transact(l, func(ctx context.Context, tx pgx.Tx) (err error) {
		if ctx = mesh.WithTraceID(ctx, r.mark); w.settings["field"] == "amount" {
			err = shipping[renamed](w.databases[0].pool).Start(ctx, tx, r.order, renamed(data))
		} else {
			err = shipping[shipment](w.databases[0].pool).Start(ctx, tx, r.order, data)
		}
		if exists = errors.Is(err, flow.ErrExists); exists {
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

// ship publishes that a parcel has left, for an order or for a return with the same id.
func ship(w *world, l line) bool {
	e, state := shipped.New(l.target(), flow.None{}), stateOf[flowState](w)
	e.AggregateType = cmp.Or(l.arg("of"), "order")
	w.transact(l, func(ctx context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(ctx, tx, e)
		return err
	}, func() {
		if e.AggregateType == "order" {
			state.parcels = append(state.parcels, &parcel{l.target(), time.Now()})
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

// checkFlows: each flow ends, or is shown to an operator. When it has ended, the participants' books match its result.
func checkFlows(w *world, f *facts) {
	state := stateOf[flowState](w)
	shown, err := all(w.admin(w.databases[0]).Flows(call()))
	if err != nil {
		f.expect("answer", "flows", "%v", err)
		return
	}
	for _, r := range state.flows {
		done, undone, stock, money := f.balance("done", r.mark), f.balance("undone", r.mark), f.balance("stock", r.mark), f.balance("money", r.mark)
		i := slices.IndexFunc(shown, func(s client.Flow) bool { return s.TraceId == r.mark })
		flagged := i >= 0 && (shown[i].State == client.FlowDead || shown[i].Problem != "" || shown[i].Overdue)
		switch {
		case r.committed.IsZero():
			if len(f.effectsOf("stock", r.mark)) > 0 {
				w.fail("unwanted", "flow", "%s has run, but was not started", r.mark)
			}
		case flagged:
		case done+undone == 0:
			if w.phase == repaired && !w.history.has("erase") {
				f.expect("endless", "flow", "%s has not ended, and is not shown to an operator", r.mark)
			}
		case done+undone > 1 || stock != done || money != done*price:
			f.expect("books", "flow", "%s was done %d and undone %d times, with the stock %d and the money %d", r.mark, done, undone, stock, money)
		default:
			checkEnd(w, f, r)
		}
	}
}

// checkEnd: a flow is done by its own parcel, and misses no deadline without a reason.
func checkEnd(w *world, f *facts, r *flowRecord) {
	state := stateOf[flowState](w)
	shippedBy := func(t time.Time) bool {
		return slices.ContainsFunc(state.parcels, func(p *parcel) bool { return p.order == r.order && p.committed.After(r.began) && p.committed.Before(t) })
	}
	for _, e := range f.effectsOf("done", r.mark) {
		if !shippedBy(e.At.Add(time.Millisecond)) && !w.history.has("tx") {
			w.fail("foreign-event", "flow", "%s was done at %s, but its order has not been shipped since it began", r.mark, w.clock(e.At))
		}
	}
	paid := f.effectsOf("money", r.mark)
	if len(f.effectsOf("timeout of "+shipped.Type, r.mark)) > 0 && shippedBy(paid[0].At.Add(stepWithin-time.Second)) && state.disturbed[anyMark].IsZero() && state.disturbed[r.mark].IsZero() {
		w.fail("ignored-event", "flow", "the order of %s was shipped in time, but the flow was undone, and nobody is told", r.mark)
	}
	for _, e := range slices.Concat(f.effectsOf("timeout of "+reserve.Type, r.mark), f.effectsOf("timeout of "+collect.Type, r.mark)) {
		skipped := state.disturbed[r.mark].After(r.retried)
		if r.script == "" && !skipped && state.disturbed[anyMark].IsZero() && !w.troubled(r.began, e.At) && r.committed.Sub(r.began) < time.Second && !w.history.has("skew") {
			w.fail("timeout", "flow", "%s has missed the %s without a reason", r.mark, e.Reader)
		}
	}
}

// expectsAttention reports that the runbook leaves something for which the overview rightly asks for a person.
func (w *world) expectsAttention() bool {
	list, _ := all(w.admin(w.databases[0]).Flows(call()))
	return slices.ContainsFunc(list, func(s client.Flow) bool { return s.State == client.FlowDead || s.Problem != "" || s.Overdue })
}

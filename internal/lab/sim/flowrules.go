package sim

import (
	"slices"
	"sync"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/topicwatch"
)

type flowState struct {
	flows      []*flowRecord
	parcels    []*parcel
	callers    sync.Map             // of the payments that wait for a person, by mark
	disturbed  map[string]time.Time // when an operator last held up the events of a mark, or of anyMark
	rebuilding bool                 // the command has not finished, and must be run again
}

type flowRecord struct {
	mark, order, script string
	began, committed    time.Time // of the transaction that starts it
	caused              time.Time // when the event happened whose handler starts it, or else began
	reusesID            bool      // an earlier flow may have had the parcels since then
	retried             time.Time
	cancelled, tooLate  bool // what Cancel has answered
}

type parcel struct {
	outbox    *database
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
		late := i >= 0 && shown[i].Problem == "late_answer" // every request has an undo, so that excuses no wrong books
		flagged := i >= 0 && !late && (shown[i].State == client.FlowDead || shown[i].Problem != "" || shown[i].Overdue)
		owed, invoices := price, 0
		if w.settings["steps"] == "all" {
			invoices = 1
			if r.script == "free" {
				owed = 0
			}
		}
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
		case done+undone > 1 || stock != done || money != done*owed || f.balance("invoice", r.mark) != done*invoices:
			f.expect("books", "flow", "%s was done %d and undone %d times, with the stock %d, the money %d and %d invoices", r.mark, done, undone, stock, money,
				f.balance("invoice", r.mark))
		case r.cancelled && done > 0, r.tooLate && undone > 0:
			w.fail("cancel", "flow", "%s was done %d times, although Cancel has said that it was too late: %t", r.mark, done, r.tooLate)
		default:
			checkEnd(w, f, r, late || f.balance("late "+shipped.Type, r.mark) > 0)
			if !late {
				checkParcels(w, f, r)
			}
		}
	}
}

// checkEnd: a flow is done by its own parcel, and misses no deadline without a reason.
func checkEnd(w *world, f *facts, r *flowRecord, toldOfParcel bool) {
	state := stateOf[flowState](w)
	shippedBetween := func(from, to time.Time) bool { return state.countParcels(r.order, from, to) > 0 }
	for _, e := range f.effectsOf("done", r.mark) {
		if !shippedBetween(r.caused, e.At.Add(time.Millisecond)) && !w.history.has("tx") {
			// The commit of an event that waited for a relay has no known time, and clocks may differ by a second.
			if !slices.ContainsFunc(state.parcels, func(p *parcel) bool {
				return p.order == r.order && (w.mayBeLoggedAfter(p.outbox, r.caused) || r.caused.Sub(p.committed) < 2*time.Second ||
					r.caused.Sub(p.committed) < 10*time.Second && !w.calmSince(p.committed))
			}) {
				w.fail("foreign-event", "flow", "%s was done at %s, but its order has not been shipped since it began", r.mark, w.clock(e.At))
			}
		}
		if r.script == "nap" && w.settings["steps"] == "all" && e.At.Before(r.began.Add(nap)) && !w.history.has("skew") && !w.history.has("reschedule") {
			w.fail("sleep", "flow", "%s was done at %s, before the end of its sleep", r.mark, w.clock(e.At))
		}
	}
	reserved := slices.Concat(f.effectsOf("money", r.mark), f.effectsOf("stock", r.mark))
	since := r.caused
	if r.reusesID {
		since = r.began
	}
	if len(f.effectsOf("timeout of "+shipped.Type, r.mark)) > 0 && shippedBetween(since, reserved[0].At.Add(stepWithin-time.Second)) && !toldOfParcel &&
		r.committed.Sub(r.began) < time.Minute && state.disturbed[anyMark].IsZero() && state.disturbed[r.mark].IsZero() {
		w.fail("ignored-event", "flow", "the order of %s was shipped in time, but the flow was undone, and nobody is told", r.mark)
	}
	for _, e := range slices.Concat(f.effectsOf("timeout of "+reserve.Type, r.mark), f.effectsOf("timeout of "+collect.Type, r.mark)) {
		skipped := state.disturbed[r.mark].After(r.retried)
		if r.script == "" && !skipped && state.disturbed[anyMark].IsZero() && !w.troubled(r.began, e.At) && r.committed.Sub(r.began) < time.Second && !w.history.has("skew") {
			w.fail("timeout", "flow", "%s has missed the %s without a reason", r.mark, e.Reader)
		}
	}
}

// checkParcels: each parcel that is shipped while a flow is open takes its step or reaches Late.
func checkParcels(w *world, f *facts, r *flowRecord) {
	state := stateOf[flowState](w)
	end := slices.Concat(f.effectsOf("done", r.mark), f.effectsOf("undone", r.mark))[0].At
	if w.troubled(r.began, end.Add(time.Minute)) || len(state.disturbed) > 0 || w.history.has("erase") {
		return // the parcel may have arrived after the flow's purge
	}
	parcels, accounted := state.countParcels(r.order, r.committed, end), f.balance("done", r.mark)+f.balance("late "+shipped.Type, r.mark)
	if parcels > accounted {
		w.fail("ignored-event", "flow", "%s has accounted for %d of its %d parcels", r.mark, accounted, parcels)
	}
}

func (s *flowState) countParcels(order string, from, to time.Time) int {
	return len(filter(s.parcels, func(p *parcel) bool { return p.order == order && p.committed.After(from) && p.committed.Before(to) }))
}

// expectsAttention reports that the runbook leaves something for which the overview rightly asks for a person.
func (w *world) expectsAttention() bool {
	overview, _ := w.admin(w.databases[0]).GetOverview(call())
	if w.history.has("give-up") && slices.ContainsFunc(overview.Causes, func(c client.Cause) bool { return c.ErrorCode == topicwatch.Unsubscribed }) {
		return true
	}
	list, _ := all(w.admin(w.databases[0]).Flows(call()))
	return slices.ContainsFunc(list, func(s client.Flow) bool { return s.State == client.FlowDead || s.Problem != "" || s.Overdue })
}

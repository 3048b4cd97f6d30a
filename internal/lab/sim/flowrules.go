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
	mislaid    []string             // orders
	callers    sync.Map             // of the payments that wait for a person, by mark
	disturbed  map[string]time.Time // when an operator last held up the events of a mark, or of anyMark
	rebuilding bool                 // the command has not finished, and must be run again
	givenUp    bool                 // an operator has unsubscribed the flows' consumer
}

type flowRecord struct {
	mark, order, script string
	steps, field        string // of the version that has started it
	erased              bool
	began, committed    time.Time // of the transaction that starts it
	caused              time.Time // when the event happened whose handler starts it, or else began
	reusesID            bool      // an earlier flow may have had the parcels since then
	retried             time.Time
	napEnds             time.Time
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
		owed, invoices := price, map[string]int{"all": 1}[r.steps]
		if r.script == "free" && f.hasRunOtherThan("steps", "plain") && (money == 0 || !f.hasRunOtherThan("steps", "all")) { // the version at the step decides
			owed = 0
		}
		if i >= 0 && w.checks("flagged", false, r.mark) && (flagged || late) && !w.explainsFlag(f, r, shown[i]) {
			f.expect("flagged", "flow", "%s is %s with the problem %q, for no reason in the history: %s", r.mark, shown[i].State, shown[i].Problem, shown[i].Error)
			flagged = flagged && w.phase == healed // after the repair, such a flag excuses no wrong books
		}
		if i >= 0 && shown[i].Problem == "code_failed" {
			limited := f.hasRunOtherThan("defaults", "yes") || time.Since(r.began) > defaultRetryFor
			if w.checks("retry-for", limited, r.mark) && shown[i].State == client.FlowDead {
				w.fail("retry-for", "flow", "%s is dead within its runner's RetryFor: %s", r.mark, shown[i].Error)
			}
		}
		switch {
		case r.committed.IsZero():
			if len(f.effectsOf("stock", r.mark)) > 0 {
				w.fail("unwanted", "flow", "%s has run, but was not started", r.mark)
			}
		case !w.checks("books", flagged, r.mark):
		case w.checks("endless", r.erased, r.mark) && done+undone == 0:
			if w.phase == repaired {
				f.expect("endless", "flow", "%s has not ended, and is not shown to an operator", r.mark)
			}
		case done+undone == 0:
		case done+undone > 1 || stock != done || money != done*owed || f.balance("invoice", r.mark) != done*invoices:
			f.expect("books", "flow", "%s was done %d and undone %d times, with the stock %d, the money %d and %d invoices", r.mark, done, undone, stock, money,
				f.balance("invoice", r.mark))
		case w.settings["gateway"] == "yes" && stateOf[gateway](w).balance(r.mark) != done*price:
			f.expect("books", "gateway", "%s was done %d times, and the gateway has kept %d cents", r.mark, done, stateOf[gateway](w).balance(r.mark))
		case (r.cancelled || r.tooLate) && w.checks("cancel", false, r.mark) && (r.cancelled && done > 0 || r.tooLate && undone > 0):
			w.fail("cancel", "flow", "%s was done %d times, although Cancel has said that it was too late: %t", r.mark, done, r.tooLate)
		default:
			if !late {
				checkSkippedReply(w, f, r)
				checkParcels(w, f, r)
				checkOlderParcel(w, f, r)
			}
			checkEnd(w, f, r, late || f.balance("late "+shipped.Type, r.mark) > 0)
		}
	}
}

// explainsFlag reports whether the history has a cause for a flow's problem. The product's word is not enough, or it
// could pass by flagging every flow.
func (w *world) explainsFlag(f *facts, r *flowRecord, shown client.Flow) bool {
	state := stateOf[flowState](w)
	meddled := state.disturbed[r.mark].After(r.began) || state.disturbed[anyMark].After(r.began)
	mixed := f.hasRunOtherThan("steps", r.steps)
	waited := meddled || w.mayMissDeadline(r, time.Now())
	unrepaired := w.phase == healed || meddled
	switch shown.Problem {
	case "undo_refused":
		return r.script == "keep" && unrepaired
	case "undo_timed_out":
		return waited && unrepaired
	case "no_return":
		return (r.script == "unbilled" || waited) && unrepaired
	case "code_failed":
		return r.script == "unrecorded" && unrepaired || meddled
	case "data_changed":
		return (r.field != "cents" || f.hasRunOtherThan("field", "cents")) && unrepaired
	case "newer_data":
		return (r.field == "mills" || f.hasRun("field", "mills")) && unrepaired
	case "unknown_step":
		return mixed && unrepaired
	case "erased":
		return r.erased
	case "late_answer":
		unused := state.countParcels(r.order, r.caused.Add(-aftermath), time.Now()) > f.balance("done", r.mark) || slices.Contains(state.mislaid, r.order)
		return unused && (w.settings["late"] == "flag" || r.steps == "all" || mixed) || meddled
	case "mismatch":
		older := state.countParcels(r.order, w.began, r.began) > 0 || slices.Contains(state.mislaid, r.order) // it may have been meant for the flow
		return (older || state.givenUp) && f.balance("undone", r.mark) > 0 || meddled || mixed
	case "": // it is overdue
		return waited && unrepaired
	}
	return meddled
}

// mayMissDeadline reports whether a flow's messages may have waited for long, up to some time.
func (w *world) mayMissDeadline(r *flowRecord, until time.Time) bool {
	refused := slices.ContainsFunc(w.reader("orders").heldUp, func(s *span) bool { return s.overlaps(r.began, until) }) && w.history.has("refuse-notes")
	paused := slices.ContainsFunc(stateOf[pauseState](w).pauses, func(s *span) bool {
		return w.readerOrStandIn(s.of).owes == nil && s.overlaps(r.began, until)
	})
	return refused || paused || w.mayLackConnection(r.began, until) || w.delayed(r.began, until, "handler", "relay-alpha", "relay-"+w.database(w.settings["home"]).name) || w.shaken(r.began, until, "stream") ||
		r.committed.Sub(r.began) >= time.Second || w.history.has("skew")
}

// checkEnd: a flow is done by its own parcel, and misses no deadline without a reason.
func checkEnd(w *world, f *facts, r *flowRecord, toldOfParcel bool) {
	state := stateOf[flowState](w)
	shippedBetween := func(from, to time.Time) bool { return state.countParcels(r.order, from, to) > 0 }
	for _, e := range f.effectsOf("done", r.mark) {
		// The commit of an event that waited for a relay has no known time, and clocks may differ by a second.
		unclear := slices.ContainsFunc(state.parcels, func(p *parcel) bool {
			return p.order == r.order && p.committed.Before(r.caused) && (w.mayBeLoggedAfter(p.outbox, r.caused) || r.caused.Sub(p.committed) < 2*time.Second)
		})
		if w.checks("foreign-event", unclear, r.mark) && !shippedBetween(r.caused, e.At.Add(time.Millisecond)) {
			w.fail("foreign-event", "flow", "%s was done at %s, but its order has not been shipped since it began", r.mark, w.clock(e.At))
		}
		if r.script == "nap" && r.steps == "all" && w.checks("sleep", w.history.has("skew"), r.mark) && e.At.Before(r.napEnds) {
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
		f.expect("ignored-event", "flow", "the order of %s was shipped in time, but the flow was undone, and nobody is told", r.mark)
	}
	for _, e := range slices.Concat(f.effectsOf("timeout of "+reserve.Type, r.mark), f.effectsOf("timeout of "+collect.Type, r.mark)) {
		skipped := state.disturbed[r.mark].After(r.retried)
		if r.script == "" && w.checks("timeout", skipped || state.disturbed[anyMark].After(r.began) || w.mayMissDeadline(r, e.At), r.mark) {
			w.fail("timeout", "flow", "%s has missed the %s without a reason", r.mark, e.Reader)
		}
	}
}

// checkSkippedReply: a flow that is not flagged has not timed out for want of a reply that an operator has skipped.
func checkSkippedReply(w *world, f *facts, r *flowRecord) {
	timedOut := f.balance("timeout of "+reserve.Type, r.mark)+f.balance("timeout of "+collect.Type, r.mark) > 0
	for _, d := range stateOf[decisionState](w).standing {
		if d.mark == r.mark && d.kind == "flow.replied" && !d.edited && w.checks("ignored-event", !r.retried.IsZero(), d.eventID) && timedOut {
			f.expect("ignored-event", "flow", "%s has missed a reply that was skipped at %s, and is not flagged", r.mark, w.clock(d.since))
		}
	}
}

// checkParcels: each parcel that is shipped while a flow is open takes its step or reaches Late.
func checkParcels(w *world, f *facts, r *flowRecord) {
	state := stateOf[flowState](w)
	end := slices.Concat(f.effectsOf("done", r.mark), f.effectsOf("undone", r.mark))[0].At
	waited := w.delayed(end.Add(time.Minute), end.Add(time.Minute), "handler", "relay-alpha", "relay-"+w.databases[len(w.databases)-1].name)
	if !w.checks("ignored-event", waited || !state.disturbed[r.mark].IsZero() || !state.disturbed[anyMark].IsZero(), r.mark) {
		return // the parcel may have arrived after the flow's purge
	}
	parcels, accounted := state.countParcels(r.order, r.committed, end), f.balance("done", r.mark)+f.balance("late "+shipped.Type, r.mark)
	if parcels > accounted {
		f.expect("ignored-event", "flow", "%s has accounted for %d of its %d parcels", r.mark, accounted, parcels)
	}
}

// checkOlderParcel: a flow that is not flagged was not undone after it had ignored a parcel that was kept for it.
func checkOlderParcel(w *world, f *facts, r *flowRecord) {
	state := stateOf[flowState](w)
	if r.reusesID || f.balance("undone", r.mark) == 0 || state.countParcels(r.order, w.began, r.caused.Add(-5*time.Second)) == 0 {
		return
	}
	waited := w.mayMissDeadline(&flowRecord{began: w.began}, time.Now()) || w.delayed(w.began, r.began, "relay-"+w.databases[len(w.databases)-1].name)
	if w.checks("ignored-event", waited || len(state.disturbed) > 0, r.mark) {
		w.fail("ignored-event", "flow", "the order of %s was shipped before the flow began, but the flow was undone, and nobody is told", r.mark)
	}
}

func (s *flowState) countParcels(order string, from, to time.Time) int {
	return len(filter(s.parcels, func(p *parcel) bool { return p.order == order && p.committed.After(from) && p.committed.Before(to) }))
}

// expectsAttention reports that the runbook leaves something for which the overview rightly asks for a person.
func (w *world) expectsAttention(overview client.Overview) bool {
	if w.history.has("give-up") && slices.ContainsFunc(overview.Causes, func(c client.Cause) bool { return c.ErrorCode == topicwatch.Unsubscribed }) {
		return true
	}
	if len(stateOf[flowState](w).flows) == 0 {
		return false
	}
	list, _ := all(w.admin(w.databases[0]).Flows(call()))
	return slices.ContainsFunc(list, func(s client.Flow) bool { return s.State == client.FlowDead || s.Problem != "" || s.Overdue })
}

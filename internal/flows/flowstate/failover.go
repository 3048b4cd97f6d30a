package flowstate

import "time"

// A Failover is the payload of an event of type [TypeFailover]. It reports that commits between From and To may be
// lost. Both times are by the mesh's clock.
type Failover struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// After is the id of the last flow that the handler has checked. The handler checks one page of flows, then writes
	// the event again with a new After.
	After string `json:"after,omitempty"`
}

// Recheck sends a flow's requests and undos again if the flow was open during a failover. A participant that has lost
// its work then does it again. Any other participant repeats its answer, which the flow may have lost. The failover's
// times must be by the same clock as now.
func Recheck(f Flow, failover Failover, now time.Time) Result {
	if f.StartedAt.After(failover.To) || f.State.Finished() && f.Since.Before(failover.From) {
		return Result{Flow: f}
	}
	t := newTransition(nil, f, Message{Now: now})
	t.log(Entry{Kind: EntryFailover})
	for i := range t.Steps {
		switch s := &t.Steps[i]; {
		case s.Key == "" || t.Erased || t.State == Resolved || t.tooOld(s):
		case t.reliesOn(s):
			t.sendFor(s, false)
		case t.Cause != nil && s.canUndoLateSuccess(), s.Status == StepUndoing && t.State == Undoing:
			// A refused step gets an undo too. If the participant has lost its refusal, it may handle the request again
			// and succeed.
			s.Rechecked = true
			t.sendFor(s, true)
		}
	}
	return t.result()
}

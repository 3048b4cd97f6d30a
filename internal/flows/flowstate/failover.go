package flowstate

import "time"

// A Failover is the payload of an event of type [TypeFailover]: the commits between two times may be lost. The times are
// by the mesh's clock.
type Failover struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// After is the last flow that the handler has checked. It writes the event again for each page of flows.
	After string `json:"after,omitempty"`
}

// Recheck sends the requests and undos of a flow again if it was open in a failover, whose times are by the clock of
// now. A participant that has lost its work does it again. Any other repeats its answer, which the flow may have lost.
func Recheck(f Flow, over Failover, now time.Time) Result {
	if f.StartedAt.After(over.To) || f.State.Finished() && f.Since.Before(over.From) {
		return Result{Flow: f}
	}
	t := begin(nil, f, Message{Now: now})
	t.log(Entry{Kind: EntryFailover})
	for i := range t.Steps {
		switch s := &t.Steps[i]; {
		case s.Key == "" || t.Erased || t.State == Resolved || t.tooOld(s):
		case t.reliesOn(s):
			t.sendFor(s, false)
		case t.Cause != nil && s.undoable(), s.Status == StepUndoing && t.State == Undoing: // a lost refusal may bring back a hold
			s.Rechecked = true
			t.sendFor(s, true)
		}
	}
	return t.result()
}

package subscribers

import "time"

// A Reset asks a subscriber's processes to empty its read model and to begin a new run. Only NATS has it, so the operator
// who waits for it stores it again if it is lost. It is stored; keep its JSON.
type Reset struct {
	ID    string    `json:"id"`
	From  string    `json:"from"` // the start as the operator gave it
	Start time.Time `json:"start,omitzero"`
	After int       `json:"after"` // the highest run that the outboxes have reported
	Until time.Time `json:"until"` // no process acts on it later

	Run   int    `json:"run,omitempty"`   // set once the read model is empty
	Error string `json:"error,omitempty"` // why the latest try has failed
	Told  bool   `json:"told,omitempty"`  // an operator has seen it succeed, so the same command now means another reset
}

// IsOpen reports whether the request still waits for a process.
func (r Reset) IsOpen(now time.Time) bool { return r.ID != "" && r.Run == 0 && now.Before(r.Until) }

// A Survey asks each relay to count what a new run from Start would not deliver again. It is stored; keep its JSON.
type Survey struct {
	ID    string    `json:"id"`
	Start time.Time `json:"start,omitzero"`
	Until time.Time `json:"until"` // nobody waits for an answer after this
}

// A Loss is an outbox's answer to a [Survey].
type Loss struct {
	Survey  string `json:"survey"`
	Written int64  `json:"written,omitempty"` // rows of events that were written for the consumer
	Earlier int64  `json:"earlier,omitempty"` // events in the log from before the start, or of types that it has left
}

// Restart begins a run, in which all subscribed types are delivered from start on.
func (s *Subscriber) Restart(run int, start, now time.Time) {
	s.Run = run
	for _, eventType := range s.Active() {
		s.Change(eventType, Topic{Start: start}, now)
	}
}

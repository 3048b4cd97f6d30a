package flowstate

import (
	"encoding/json"
	"time"
)

// The types of the events for a flow's consumer, and the headers of requests. Participants in other languages depend on
// them.
const (
	TypeReplied = "flow.replied"
	TypeRefused = "flow.refused"
	TypeUndone  = "flow.undone"
	// TypeUndoRefused differs from TypeRefused, because a late refusal of the request has the same key.
	TypeUndoRefused = "flow.undo-refused"
	TypeTimer       = "flow.timer"

	HeaderKey     = "flow-key" // also in replies
	HeaderOp      = "flow-op"
	HeaderReplyTo = "flow-reply-to"
	HeaderExpires = "flow-expires"
)

// Consumer returns the consumer that gets the replies, timers and awaited events of a definition.
func Consumer(definition string) string { return "flow-" + definition }

// A Definition is what the transitions need of a flow.Definition. Its functions must be pure.
type Definition struct {
	Name, AggregateType         string
	Steps                       []StepDefinition
	MaxAttempts                 int
	Retention, BarrierRetention time.Duration
}

// A StepDefinition has either Awaits, or To and Request.
type StepDefinition struct {
	Name    string
	Awaits  string
	To      Address
	Undo    Undo
	Within  time.Duration
	Request func(data json.RawMessage) (json.RawMessage, error)
	Apply   func(data json.RawMessage, a Answer) (json.RawMessage, error) // optional
}

// find returns the definition of a stored step, or nil.
func (d *Definition) find(s *Step) *StepDefinition {
	for i := range d.Steps {
		if found := &d.Steps[i]; found.Name == s.Name && found.Awaits == s.Awaits {
			return found
		}
	}
	return nil
}

// An operator's actions; see [Flow.Allows].
const (
	ActionRetry   = "retry"   // send the request or undo again with a new deadline, or repeat what failed
	ActionUndo    = "undo"    // undo all steps, the current one included
	ActionSkip    = "skip"    // pass over the undo of which the flow died, and undo the earlier steps
	ActionResolve = "resolve" // close a dead flow; nothing more is sent or called
	// ActionErase deletes the data, payloads and texts. An unfinished flow becomes dead, and can only be resolved.
	ActionErase = "erase"
)

// A Message is an event for a flow, or an operator's action.
type Message struct {
	Now     time.Time // by the database's clock
	Type    string    // a Type constant or an awaited event type; empty for an action
	EventID string
	Key     string // of a reply
	Answer  Answer
	Timer   int

	Action string
	Actor  string
	Reason string // of an action or a refusal

	// Failure is why the result of this same message could not be committed. The flow then takes the message, but
	// stalls before it sends or calls anything.
	Failure string
}

// A Result is what one transaction must do. If Flow.Timer has changed, it also cancels the old timer, and schedules the
// new one for Flow.DueAt unless that is zero.
type Result struct {
	Flow    Flow
	Changed bool  // store Flow
	Purge   bool  // delete the row
	Call    State // Done or Undone: call the definition's function of that name
	Send    *Send
}

// A Send is a request or an undo.
type Send struct {
	To      Address
	Key     string
	Undo    bool
	Payload json.RawMessage
	Expires time.Time // after this time a participant must ignore the request, and may forget its key
}

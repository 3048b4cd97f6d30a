package flowstate

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/wire"
)

// The types of the events for a flow's consumer, and the headers of requests. Participants in other languages depend on
// them.
const (
	TypeReplied = "flow.replied"
	TypeRefused = "flow.refused"
	TypeUndone  = "flow.undone"
	// TypeUndoRefused differs from TypeRefused, because a late refusal of the request has the same key.
	TypeUndoRefused = "flow.undo-refused"
	TypeTimer       = wire.FlowTimerType
	TypeKept        = "flow.kept"     // an awaited event that came before its flow; without headers, a request to look for some
	TypeSkipped     = "flow.skipped"  // an operator has skipped a reply or an awaited event
	TypeFailover    = "flow.failover" // a relay reports that its database has lost commits; see [Failover]

	HeaderKey     = wire.FlowKeyHeader // also in replies
	HeaderOp      = wire.FlowOpHeader
	HeaderReplyTo = "flow-reply-to"
	HeaderExpires = "flow-expires"
	HeaderRepeat  = "flow-repeat" // marks a repeated answer, which reports no new effect
	// HeaderForgottenUndo marks a repeated refusal that `jetmesh recover` has written, because the flow had sent the request's
	// undo before a restore.
	HeaderForgottenUndo = "flow-forgotten-undo"

	// The headers in which an event of type TypeKept or TypeSkipped carries the type, id and commit time of the original.
	HeaderKeptType = "flow-event-type"
	HeaderKeptID   = "flow-event-id"
	HeaderKeptTime = "flow-event-time"
	// HeaderKeptTenant stands for the header tenant, which would show a kept event to that tenant's webhooks.
	HeaderKeptTenant = "flow-event-tenant"
)

// UndoneWithoutRequest is the payload of a [TypeUndone] whose request never passed the participant's barrier.
const UndoneWithoutRequest = `{"noRequest":true}`

// IsConsumer reports whether a consumer is named like that of a definition.
func IsConsumer(consumer string) bool { return strings.HasPrefix(consumer, Consumer("")) }

// IncludesOwnTypes reports whether a selection of event types has one of the Type constants. An empty one has all.
func IncludesOwnTypes(types []string) bool {
	return len(types) == 0 || slices.ContainsFunc(types, func(t string) bool { return strings.HasPrefix(t, "flow.") })
}

// Consumer returns the consumer that gets the replies, timers and awaited events of a definition.
func Consumer(definition string) string { return wire.FlowConsumerPrefix + definition }

// FirstDroppedSlot is the lowest slot of table flow_dropped that counts events without a flow. A stored count in a lower
// slot stands for events that were dropped without being kept for [KeepEvents].
const FirstDroppedSlot = "16"

// MaxSteps is the maximum number of steps in a definition.
const MaxSteps = 100

// A Definition holds the parts of a flow.Definition that the transitions need. Its functions must be pure.
type Definition struct {
	Name, AggregateType         string
	Steps                       []StepDefinition
	MaxAttempts                 int
	Retention, BarrierRetention time.Duration
	// Inspect sees the data that a step's Apply has made, as a Go value. It is optional.
	Inspect func(step string, data any)
	// DataVersion is the version of the definition's type. If it is not 0, Upgrade replaces Read and Blank.
	DataVersion int
	// Upgrade converts stored data of DataVersion or an earlier one to the form of the definition's type.
	Upgrade func(from int, data json.RawMessage) (json.RawMessage, error)
	// Read converts stored data to the form of the definition's type, and returns it with the new value of
	// [Flow.Blank]. It fails if a field may have been renamed. It is optional.
	Read func(data json.RawMessage, blank []string) (json.RawMessage, []string, error)
	// Blank returns known plus the fields of the type that are missing from data. It is optional.
	Blank   func(data json.RawMessage, known []string) []string
	HasLate bool // the runner has a function for loose ends
	// RetryFor keeps a stalled flow trying beyond MaxAttempts, until this long after its first failure.
	RetryFor time.Duration
}

// A StepDefinition has either Events, or To and Request, or a Kind. All other functions are optional.
type StepDefinition struct {
	Name       string
	Kind       string
	Events     []EventDefinition
	To         Address
	Undo       Undo
	UndoInLate bool // the step's events are loose ends if the flow is undone
	Within     time.Duration
	If         func(data json.RawMessage) (bool, error)
	Until      func(data json.RawMessage) (time.Time, error) // replaces Within, unless it is zero
	Request    func(data json.RawMessage) (json.RawMessage, error)
	Apply      func(data json.RawMessage, a Answer) (json.RawMessage, error) // applies the reply to the data

	// Renamed describes a field of a stored request that the request's type now calls otherwise, or returns "". current
	// is the payload that Request makes now, if any.
	Renamed func(stored, current json.RawMessage) string
	// Replaced has the step's earlier definitions, for the flows that have sent their requests.
	Replaced []StepDefinition
	// Requests lists the types of the requests whose replies the step can apply. If it is nil, Apply gets any reply.
	Requests []string

	Named bool     // the application has chosen Name
	Twins []string // the names of the other steps of its type, unless it is Named
}

// An EventDefinition is one of the events that a step awaits.
type EventDefinition struct {
	Type, AggregateType string // AggregateType is optional
	Refuses             func(data json.RawMessage, a Answer) (refuses bool, reason string, err error)
	Apply               func(data json.RawMessage, a Answer) (json.RawMessage, error)
	AllowMore           bool // further events are normal once the step is done
}

// stored returns the step in the form in which a new flow stores it.
func (d *StepDefinition) stored() Step {
	s := Step{Name: d.Name, Kind: d.Kind, Status: StepPending}
	for i, e := range d.Events {
		s.Of = append(s.Of, e.AggregateType)
		if i == 0 {
			s.Awaits = e.Type
		} else {
			s.Or = append(s.Or, e.Type)
		}
	}
	return s
}

// event returns the definition of an awaited type, or nil.
func (d *StepDefinition) event(eventType string) *EventDefinition {
	if i := slices.IndexFunc(d.Events, func(e EventDefinition) bool { return e.Type == eventType }); i >= 0 {
		return &d.Events[i]
	}
	return nil
}

// Concerns reports whether a published event may be for the definition's flows.
func (d *Definition) Concerns(eventType, aggregateType string) bool {
	known := false
	for i := range d.Steps {
		if e := d.Steps[i].event(eventType); e != nil {
			known = true
			if e.AggregateType == "" || e.AggregateType == aggregateType {
				return true
			}
		}
	}
	return !known // no step awaits this type, but another version of the definition may
}

// find returns the definition of a stored step, or nil. d may be nil.
func (d *Definition) find(s *Step) *StepDefinition {
	if d == nil {
		return nil
	}
	for i := range d.Steps {
		if found := &d.Steps[i]; found.Name == s.Name && found.Kind == s.Kind &&
			(len(found.Events) == 0 && s.Awaits == "" || found.event(s.Awaits) != nil) {
			return found.forRequest(s.To.Type)
		}
	}
	return nil
}

// forRequest returns the replaced definition that sends requests of a type, or else d.
func (d *StepDefinition) forRequest(requestType string) *StepDefinition {
	if i := slices.IndexFunc(d.Replaced, func(old StepDefinition) bool { return old.To.Type == requestType }); i >= 0 {
		return &d.Replaced[i]
	}
	return d
}

// followsNoReturn reports whether a step comes after the definition's point of no return.
func (d *Definition) followsNoReturn(step *StepDefinition) bool {
	point := slices.IndexFunc(d.Steps, func(s StepDefinition) bool { return s.Kind == KindNoReturn })
	return point >= 0 && slices.ContainsFunc(d.Steps[point:], func(s StepDefinition) bool { return s.Name == step.Name })
}

// An operator's actions; see [Flow.Allows].
const (
	ActionRetry   = "retry"   // send the request or undo again with a new deadline, or repeat what failed
	ActionUndo    = "undo"    // undo all steps, the current one included
	ActionSkip    = "skip"    // skip the undo that made the flow dead, and undo the earlier steps
	ActionResolve = "resolve" // close a dead flow, or clear a flag; nothing more is sent or called
	ActionCancel  = "cancel"  // like ActionUndo, but requested by the service
	// ActionErase deletes the data, payloads and texts. An unfinished flow becomes dead, and can only be resolved.
	ActionErase = "erase"
)

// A Message is an event for a flow, or an operator's action.
type Message struct {
	Now     time.Time // by the database's clock
	Type    string    // a Type constant or an awaited event type; empty for an action
	EventID string
	Key     string // the request's key, if the message is an answer
	Answer  Answer
	Timer   int
	Repeat  bool // see HeaderRepeat
	Kept    bool // the event found no flow when it first arrived
	Skipped bool // the message only reports that an operator has skipped the event, and has no Answer

	// These fields are set after a restore; see restore.go. Restored means that the flow is from before the restore.
	Restored      bool
	ForgottenUndo bool   // see HeaderForgottenUndo
	AggregateID   string // of an answer, whose flow may be lost

	// These fields are set for a timer. Expected means that kept events are on their way to the flow. Unwatched means that
	// some events since the flow's BeganAt may not have been delivered or kept. It is also set for a message that leaves the
	// flow undone.
	Expected, Unwatched bool

	// These fields are set for an awaited event. CommittedBy is the latest time at which the event can have committed,
	// by the same clock as Now.
	AggregateType, PublishedID string
	Tenant                     string // its header tenant
	CommittedBy                time.Time
	Time                       time.Time // when the event happened according to its publisher; zero if unknown

	Action string
	Actor  string
	Reason string // the reason given for an action or a refusal
	Resent bool   // for ActionRetry: the caller resends the request or undo, so the flow must not

	// Failure is set when a message is handled a second time because the first result could not be committed, and holds
	// that error. The flow then records the message, but stalls before it sends or calls anything.
	Failure string
	// Permanent means that the application has marked the Failure as one that RetryFor does not cover.
	Permanent bool
}

// A Result lists the work that one transaction must do. If Flow.Timer has changed, the transaction must also cancel the
// old timer, and schedule the new one for Flow.DueAt unless that is zero.
type Result struct {
	Flow    Flow
	Changed bool       // store Flow
	Purge   bool       // delete the row
	Stalled bool       // the flow has begun to stall
	Call    State      // Done or Undone: call the definition's function of that name
	Late    []LooseEnd // then call the runner's Late for each
	Send    []Send
}

// A Send is a request or an undo.
type Send struct {
	To      Address
	Key     string
	Undo    bool
	Payload json.RawMessage
	Expires time.Time // after this time a participant must ignore the request, and may forget its key
}

// IsOwn reports whether an event is a flow's request, reply or timer. Flows recognise the repeats of these themselves.
func IsOwn(eventType string, headers map[string]string) bool {
	return headers[HeaderKey] != "" || strings.HasPrefix(eventType, "flow.")
}

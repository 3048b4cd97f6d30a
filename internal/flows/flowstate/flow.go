package flowstate

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"time"
)

// A State is where a flow stands. The values of this file's constants and its JSON names are stored.
type State string

// The states of a flow.
const (
	Running  State = "running"
	Undoing  State = "undoing"
	Done     State = "done"
	Undone   State = "undone"
	Dead     State = "dead"
	Resolved State = "resolved" // an operator has closed a dead flow
)

// States lists all states.
func States() []State { return []State{Running, Undoing, Done, Undone, Dead, Resolved} }

// Finished reports whether a flow in this state has ended: it is done, undone or resolved.
func (s State) Finished() bool { return s == Done || s == Undone || s == Resolved }

// Problems say why a flow is stalled, dead or flagged. UnknownStep, CodeFailed and DataChanged first stall a flow,
// which dies after MaxAttempts and RetryFor. NewerData stalls it for as long as it takes.
const (
	UnknownStep  = "unknown_step"   // no process knows the step
	CodeFailed   = "code_failed"    // a function of the definition or its runner fails
	DataChanged  = "data_changed"   // the stored data does not fit the definition's type, and cannot be converted
	NewerData    = "newer_data"     // the stored data has a higher version than the definition
	UndoTimedOut = "undo_timed_out" // an undo got no reply
	UndoRefused  = "undo_refused"
	UndoTooOld   = "undo_too_old" // the participant's barrier may have forgotten the request
	PastNoReturn = "no_return"    // a step after the point of no return was refused or timed out
	Erased       = "erased"       // the data of an unfinished flow was erased

	LateAnswer = "late_answer" // an event or a success came after the flow had given up on it
	Mismatch   = "mismatch"    // the flow's records may be wrong: a participant disagrees, or it has missed a message
)

// A Flow is one row of the table flow.
type Flow struct {
	DataVersion int `json:"dataVersion,omitempty"` // the version of Data

	ID          string          `json:"-"` // a UUID
	Definition  string          `json:"-"`
	AggregateID string          `json:"-"` // the id that the application gave to Start
	TraceID     string          `json:"-"`
	Data        json.RawMessage `json:"-"` // the application's state
	History     []Entry         `json:"-"` // oldest first

	AggregateType string `json:"aggregateType"`
	Version       int    `json:"version"` // rises with each change
	State         State  `json:"state"`
	Steps         []Step `json:"steps"`
	Cause         *Cause `json:"cause,omitempty"` // set once the flow has begun to undo
	Problem       string `json:"problem,omitempty"`
	Error         string `json:"error,omitempty"`    // explains Problem
	Attempts      int    `json:"attempts,omitempty"` // failed attempts of a stalled flow
	Omitted       int    `json:"omitted,omitempty"`  // the number of entries left out of History
	Erased        bool   `json:"erased,omitempty"`
	Updated       bool   `json:"updated,omitempty"` // [Update] has changed Data

	// Headers are those that travelled to Start. Every request and undo carries them.
	Headers map[string]string `json:"headers,omitempty"`
	// GuardsNames makes the flow stall at a step whose default name an added step may have taken; see
	// [StepDefinition].Twins. A flow that was stored without it runs the step of that name.
	GuardsNames bool `json:"guardsNames,omitempty"`
	// Blank lists the fields that are missing from Data only because they were empty. It is nil if the flow was stored
	// without that list.
	Blank []string `json:"blank,omitzero"`
	// Seen holds the ids of the published events that the flow has handled, and of the event whose handler started it. It
	// detects the duplicates that a rebuild sends. After a restore it also holds keys; see keepEarlyUndo.
	Seen      []string   `json:"seen,omitempty"`
	LooseEnds []LooseEnd `json:"looseEnds,omitempty"`
	// Ended is the state in which the flow had finished. It is set only while the flow is reopened for a loose end.
	Ended State `json:"ended,omitempty"`

	Timer     int       `json:"timer"`          // the number of the current timer; older timers are ignored
	DueAt     time.Time `json:"dueAt,omitzero"` // when that timer fires; zero for a dead flow
	StartedAt time.Time `json:"startedAt"`
	BeganAt   time.Time `json:"beganAt,omitzero"` // when the transaction of Start began, or its handler's event happened
	Since     time.Time `json:"since"`            // when the flow began to wait for its step or undo, died, or finished
	// FailingSince is when the first of the Attempts failed.
	FailingSince time.Time `json:"failingSince,omitzero"`

	Retention        time.Duration `json:"retention"`
	BarrierRetention time.Duration `json:"barrierRetention"`
}

// A Cause says why a flow is undone.
type Cause struct {
	Kind   string `json:"kind"` // EntryRefused, EntryTimedOut, ActionUndo or ActionCancel
	Step   string `json:"step,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// A Status is where a step stands.
type Status string

// The statuses of a step.
const (
	StepPending  Status = "pending"
	StepWaiting  Status = "waiting"
	StepAnswered Status = "answered" // its answer is stored, but not applied to the data yet
	StepDone     Status = "done"
	StepRefused  Status = "refused"
	StepUnknown  Status = "unknown" // it timed out, or an operator undid the flow while it waited
	StepUndoing  Status = "undoing"
	StepUndone   Status = "undone"
	StepSkipped  Status = "skipped" // an operator has skipped its undo
)

// A Step is a step of one flow. The fields from StartedAt on are set when it begins.
type Step struct {
	Name   string   `json:"name"`
	Kind   string   `json:"kind,omitempty"`   // KindSleep or KindNoReturn; empty for a request or an awaited event
	Awaits string   `json:"awaits,omitempty"` // the awaited event type
	Or     []string `json:"or,omitempty"`     // further event types; any one of them ends the step
	Of     []string `json:"of,omitempty"`     // the aggregate type required for Awaits and each of Or; "" for any
	Status Status   `json:"status"`
	Answer *Answer  `json:"answer,omitempty"` // kept until it is applied
	Taken  *Answer  `json:"taken,omitempty"`  // the applied event of a step with UndoInLate, kept until the flow ends
	Digest uint32   `json:"digest,omitempty"` // tells the step from a twin, or is 0; see twins.go

	StartedAt time.Time       `json:"startedAt,omitzero"`
	NotNeeded bool            `json:"notNeeded,omitempty"` // its condition was false, so it is done without an effect
	Within    time.Duration   `json:"within,omitempty"`
	Until     time.Time       `json:"until,omitzero"` // the deadline from the flow's data, if any; a retry after it uses Within
	Key       string          `json:"key,omitempty"`  // a saga.Key
	To        Address         `json:"to,omitzero"`
	Request   json.RawMessage `json:"request,omitempty"` // the payload of the request and of its undo
	Undo      Undo            `json:"undo,omitzero"`
	Rechecked bool            `json:"rechecked,omitempty"` // its undo was sent again after a failover
	Had       []string        `json:"had,omitempty"`       // the message types seen for this step, including late ones

	EventAt  time.Time `json:"eventAt,omitzero"`   // when the event that took the step had committed
	NearMiss string    `json:"nearMiss,omitempty"` // describes an ignored event that may have been meant for the step
	// NearMissOwed means that the ignored event may have to be given back even if another event takes the step.
	NearMissOwed bool `json:"nearMissOwed,omitempty"`
}

// The kinds of steps that neither ask nor await.
const (
	KindSleep    = "sleep"
	KindNoReturn = "no_return"
)

// Events returns the event types that the step awaits.
func (s *Step) Events() []string {
	if s.Awaits == "" {
		return nil
	}
	return append([]string{s.Awaits}, s.Or...)
}

func (s *Step) asks() bool { return s.Awaits == "" && s.Kind == "" }

// An Answer is the payload of a reply or of an awaited event. A stored one may lack ID, Type and AggregateType.
type Answer struct {
	ID            string `json:"id,omitempty"` // of the published event or the reply
	Type          string `json:"type,omitempty"`
	AggregateType string `json:"aggregateType,omitempty"`
	ContentType   string `json:"contentType,omitempty"`
	Payload       []byte `json:"payload,omitempty"`

	Inspect func(step string, data any) `json:"-"` // that of the [Definition]; set only for Apply
}

// An Address names a participant's handler.
type Address struct {
	Consumer string `json:"consumer"`
	Type     string `json:"type"`
}

// An Undo says how a request is undone. The zero value means that there is nothing to undo.
type Undo struct {
	To     Address       `json:"to"`
	Within time.Duration `json:"within"`
}

// Current returns the index of the step that the flow is running or undoing. It returns -1 if no step is left.
func (f *Flow) Current() int {
	if f.Cause == nil {
		for i, s := range f.Steps {
			if s.Status != StepDone {
				return i
			}
		}
		return -1
	}
	for i := len(f.Steps) - 1; i >= 0; i-- {
		switch s := f.Steps[i]; s.Status {
		case StepAnswered, StepDone, StepUnknown, StepUndoing:
			if s.Undo != (Undo{}) {
				return i
			}
		}
	}
	return -1
}

// Step returns the name of the step at [Flow.Current], or "".
func (f *Flow) Step() string {
	if i := f.Current(); i >= 0 {
		return f.Steps[i].Name
	}
	return ""
}

// AwaitedAtTimer returns the event types for which the flow's timer ends the wait: those of the waiting step, or all if
// the timer purges the flow.
func (f *Flow) AwaitedAtTimer() (types []string) {
	for i := range f.Steps {
		if s := &f.Steps[i]; s.Status == StepWaiting || f.State.Finished() {
			types = append(types, s.Events()...)
		}
	}
	return types
}

// LackedEvents returns the event types of the awaiting steps that are not done.
func (f *Flow) LackedEvents() (types []string) {
	for i := range f.Steps {
		if s := &f.Steps[i]; s.Status != StepDone {
			types = append(types, s.Events()...)
		}
	}
	return types
}

// AggregateTypeOf returns the aggregate type of a loose end's event.
func (f *Flow) AggregateTypeOf(l LooseEnd) string {
	var required string
	s := f.stepNamed(l.Step)
	if i := slices.Index(s.Events(), l.Answer.Type); i >= 0 && i < len(s.Of) {
		required = s.Of[i]
	}
	return cmp.Or(l.Answer.AggregateType, required, f.AggregateType)
}

// HoldsEventOf reports whether the flow stores the payload of an event of an aggregate type.
func (f *Flow) HoldsEventOf(aggregateType string) bool {
	held := slices.Clone(f.LooseEnds)
	for _, s := range f.Steps {
		for _, a := range []*Answer{s.Answer, s.Taken} {
			if a != nil {
				held = append(held, LooseEnd{Step: s.Name, Answer: *a})
			}
		}
	}
	return slices.ContainsFunc(held, func(l LooseEnd) bool { return len(l.Answer.Payload) > 0 && f.AggregateTypeOf(l) == aggregateType })
}

// Flagged reports whether the flow has finished with loose ends, and waits for an operator.
func (f *Flow) Flagged() bool { return f.State.Finished() && f.Problem != "" }

// pastNoReturn reports whether the flow can no longer be undone.
func (f *Flow) pastNoReturn() bool {
	return slices.ContainsFunc(f.Steps, func(s Step) bool { return s.Kind == KindNoReturn && s.Status == StepDone })
}

func (f *Flow) key(i int) string { return f.ID + "/" + strconv.Itoa(i+1) }

// An Entry is a line of a flow's history.
type Entry struct {
	At      time.Time `json:"at"`
	Kind    string    `json:"kind"` // an Entry constant, an operator's action, or the State in which the flow ended
	Step    string    `json:"step,omitempty"`
	Text    string    `json:"text,omitempty"`    // a reason or an error
	EventID string    `json:"eventId,omitempty"` // the reply or awaited event
	Actor   string    `json:"actor,omitempty"`   // the operator
}

// NoRequestRecorded is the text of an [EntryUndoDone] whose undo found nothing to undo.
const NoRequestRecorded = "its participant has no record of the request"

// The kinds of entries. The last three record messages that did not move the flow.
const (
	EntryStarted   = "started"
	EntryAsked     = "asked"
	EntryAwaiting  = "awaiting"
	EntryReplied   = "replied"
	EntryArrived   = "arrived"
	EntryKept      = "kept" // an awaited event arrived before its step
	EntryRefused   = "refused"
	EntryTimedOut  = "timed_out"
	EntryUndoAsked = "undo_asked"
	EntryUndoDone  = "undo_replied"
	EntryStalled   = "stalled"
	EntryUpdated   = "updated" // the service has changed the data
	EntryErased    = "erased"
	EntryNotNeeded = "not_needed"
	EntrySleeping  = "sleeping"
	EntryNoReturn  = "no_return"
	EntryLateCall  = "late_call" // the runner's Late has dealt with a loose end
	EntryAgreed    = "agreed"    // a late event refuses a step of a flow that is undone anyway
	EntrySkipped   = "skipped"   // an operator has skipped a reply or an awaited event
	EntryFlagged   = "flagged"
	EntryFailover  = "failover"
	EntryDuplicate = "duplicate"
	EntryLate      = "late"
	EntryForeign   = "foreign"
)

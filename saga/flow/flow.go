package flow

import (
	"cmp"
	"errors"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/mesh"
)

// ErrExists is returned by [Runner.Start] if the definition has a flow with this id. The transaction stays usable.
var ErrExists = errors.New("flow: a flow with this id exists")

// ErrNotFound is returned by [Runner.Get] for a flow that never started, or was purged.
var ErrNotFound = flowstore.ErrNotFound

// ErrTooLate is returned by [Runner.Cancel] for a flow that can no longer be undone, by [Runner.Update] for one that can
// no longer be changed, and by [Answer] for a request that was undone or already has a different answer. The call has
// sent nothing, so roll back the work that your transaction did for it.
var ErrTooLate = flowstate.ErrTooLate

// ErrNewerData is returned by [Runner.Get] and [Runner.Update] if the flow's data has a higher version than the
// [Definition], as during a deploy or after a rollback.
var ErrNewerData = flowstate.ErrNewerData

// A State is where a flow stands.
type State string

// The states of a flow.
const (
	Running  State = "running"
	Undoing  State = "undoing"
	Done     State = "done"
	Undone   State = "undone"
	Dead     State = "dead"     // it cannot go on, and waits for an operator
	Resolved State = "resolved" // an operator has closed the dead flow; neither Done nor Undone ran
)

// A Flow is one run of a [Definition].
type Flow[S any] struct {
	ID   string // as given to Start
	Data S
	// State stays Done or Undone while a finished flow deals with a late answer, even if that fails.
	State State
	// Step names the step that the flow is waiting for, is undoing, or died at. Otherwise it is empty.
	Step string
	// Cause is set once the flow has begun to undo.
	Cause *Cause
}

// A Cause says why a flow is undone.
type Cause struct {
	Step              string
	Refused, TimedOut bool
	Cancelled         bool   // by [Runner.Cancel]; if none of the three is set, an operator undid the flow
	Reason            string // the reason given for the refusal, cancellation or undo, or the missed deadline
}

// A Late is an event or a successful request that the flow's result does not account for; see [Runner].Late.
type Late struct {
	Step string
	// Event has the ID, Type, aggregate and Payload of an awaited event: pass it to its topic's Decode. For a request that
	// succeeded, its Type is "flow.replied" and its Payload is the reply as JSON. The ID is empty if the flow stored none.
	Event mesh.Event
	// Reason says why Late is called.
	Reason LateReason
}

// A LateReason says why the flow's result does not account for a [Late].
type LateReason string

const (
	// TooLate means that the step or the flow had ended without this event or reply. If a step with a Check has not
	// succeeded, its further events are TooLate too, since the earlier ones may have been refusals.
	TooLate = LateReason(flowstate.ReasonTooLate)
	// SecondEvent means that the step has had an event of this type before, in time or not. See [AwaitStep.AllowMore].
	SecondEvent = LateReason(flowstate.ReasonSecondEvent)
	// StepPassedOver means that the step's If returned false.
	StepPassedOver = LateReason(flowstate.ReasonPassedOver)
	// StepUndone means that the event took or refused a step with [AwaitStep.UndoInLate], and the flow was then undone.
	StepUndone = LateReason(flowstate.ReasonStepUndone)
	// EventRefused means that a step with [AwaitStep.UndoInLate] refused the event after [NoReturn].
	EventRefused = LateReason(flowstate.ReasonRefused)
)

func view[S any](f *flowstate.Flow) (Flow[S], error) {
	data, err := decodeData[S](f.Data)
	v := Flow[S]{ID: f.AggregateID, Data: data, State: State(cmp.Or(f.Ended, f.State)), Step: f.Step()}
	if c := f.Cause; c != nil {
		v.Cause = &Cause{Step: c.Step, Refused: c.Kind == flowstate.EntryRefused, TimedOut: c.Kind == flowstate.EntryTimedOut,
			Cancelled: c.Kind == flowstate.ActionCancel, Reason: c.Reason}
	}
	return v, err
}

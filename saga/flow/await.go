package flow

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/mesh"
)

// An AwaitStep waits for a published event of type T. Its methods return changed copies.
type AwaitStep[S, T any] struct {
	def   flowstate.StepDefinition // Events is empty; define fills it in
	event flowstate.EventDefinition
	topic mesh.Topic[T]
	or    []Step[S]
}

// Await makes a step that waits for an event of the topic whose aggregate id is the flow's id. S is the type of the
// flow's data: Await[Order](ParcelShipped). If the topic declares an AggregateType, the event must have it.
// A flow that has the header "tenant" ignores the events of other tenants, and is flagged if it is then undone without its own.
//
// An event counts if it commits after the transaction of [Runner.Start] began, or after the event whose handler called
// Start. One that arrives before the step is kept. One that takes no step, such as a second payment, goes to
// [Runner].Late. The step's name is the topic's type.
func Await[S, T any](topic mesh.Topic[T]) AwaitStep[S, T] {
	return AwaitStep[S, T]{def: flowstate.StepDefinition{Name: topic.Type}, topic: topic,
		event: flowstate.EventDefinition{Type: topic.Type, AggregateType: topic.AggregateType}}
}

// Named sets the name under which flows store the step. Before you add a second step of a type, see [AskStep.Named].
func (s AwaitStep[S, T]) Named(name string) AwaitStep[S, T] {
	s.def.Name = name
	s.def.Named = true
	return s
}

// Within sets how long the step waits for its event; default [DefaultWithin]. Then the flow is undone.
func (s AwaitStep[S, T]) Within(d time.Duration) AwaitStep[S, T] { s.def.Within = d; return s }

// Until takes the step's deadline from the flow's data; see [AskStep.Until]. Before [NoReturn], an event that happens after
// that time is late.
func (s AwaitStep[S, T]) Until(fn func(data S) time.Time) AwaitStep[S, T] {
	s.def.Until = ofData(fn)
	return s
}

// If makes the step optional; see [AskStep.If].
func (s AwaitStep[S, T]) If(fn func(data S) bool) AwaitStep[S, T] {
	s.def.If = ofData(fn)
	return s
}

// UndoInLate passes every event of the step to [Runner].Late if the flow is undone, including the one that took or
// refused the step. So Late can give back a payment whether it came in time or not. Without UndoInLate, an event that
// took its step never reaches Late. Late also gets the events that the step refuses after [NoReturn]. Even a done
// flow is flagged if the step has ignored an event from the day before the flow, such as a first payment.
func (s AwaitStep[S, T]) UndoInLate() AwaitStep[S, T] { s.def.UndoInLate = true; return s }

// AllowMore declares that further events of the topic are normal, as with an order's second parcel. Once one has
// taken the step, the others neither reach [Runner].Late nor flag the flow. An undone flow still passes them to Late if the
// step has [AwaitStep.UndoInLate], or was never done. It is flagged if it could not keep them all.
func (s AwaitStep[S, T]) AllowMore() AwaitStep[S, T] { s.event.AllowMore = true; return s }

// Apply sets a function that updates the flow's data from the event. It runs after Check, even if that refuses the step.
// With Apply or Check, a JSON event that lacks a required field of T stalls the flow; see [AskStep.Apply].
func (s AwaitStep[S, T]) Apply(fn func(data *S, event T)) AwaitStep[S, T] {
	s.event.Apply = applier(s.def.Name, fn, s.decode)
	return s
}

// Check sets a function that judges the event, before Apply. If it returns [Refused], the step is refused. Any other error
// stalls the flow. Without [AwaitStep.UndoInLate], an undone flow assumes that a refused event leaves nothing to undo. It
// is flagged instead if the event is late and an Apply lies between its step and the flow's end, and so is a flow that
// refuses an event after [NoReturn].
func (s AwaitStep[S, T]) Check(fn func(data S, event T) error) AwaitStep[S, T] {
	s.event.Refuses = nil
	if fn == nil {
		return s
	}
	s.event.Refuses = func(data json.RawMessage, a flowstate.Answer) (refuses bool, reason string, err error) {
		defer catch(&err)
		event, err := s.decode(a)
		if err != nil {
			return false, "", fmt.Errorf("decode the answer: %w", err)
		}
		stored, err := decodeData[S](data)
		if err == nil {
			err = fn(stored, event)
		}
		if refusal, ok := errors.AsType[*Refusal](err); ok {
			return true, refusal.Reason, nil
		}
		return false, "", err
	}
	return s
}

// Or lets the event of another [Await] end the step too. The first event to arrive is used, even if the other
// happened earlier. other may have its own Apply, Check and AllowMore:
//
//	flow.Await[Order](Paid).Or(flow.Await[Order](Declined).Check(refuse)).Within(time.Hour)
func (s AwaitStep[S, T]) Or(other Step[S]) AwaitStep[S, T] {
	s.or = append(slices.Clip(s.or), other)
	return s
}

func (s AwaitStep[S, T]) decode(a flowstate.Answer) (T, error) {
	return s.topic.Decode(mesh.Event{Type: s.topic.Type, ContentType: a.ContentType, Payload: a.Payload})
}

func (s AwaitStep[S, T]) define(*S) (flowstate.StepDefinition, error) {
	def := s.def
	def.Events = []flowstate.EventDefinition{s.event}
	errs := []error{checkAddress("topic", flowstate.Address{Consumer: "any", Type: s.event.Type})}
	for _, step := range s.or {
		var other flowstate.StepDefinition
		if step != nil {
			var err error
			other, err = step.define(nil)
			errs = append(errs, err)
		}
		switch {
		case len(other.Events) == 0:
			errs = append(errs, errors.New("the argument of Or must be an Await"))
		case other.Name != other.Events[0].Type || other.Within != 0 || other.Until != nil || other.If != nil || other.UndoInLate:
			errs = append(errs, errors.New("call Named, Within, Until, If and UndoInLate on the step, not on the argument of Or"))
		}
		for _, e := range other.Events {
			if slices.ContainsFunc(def.Events, func(o flowstate.EventDefinition) bool { return o.Type == e.Type }) {
				errs = append(errs, fmt.Errorf("it awaits %s twice", e.Type))
			}
			def.Events = append(def.Events, e)
		}
	}
	return def, errors.Join(errs...)
}

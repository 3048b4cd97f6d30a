package flow

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine/flowstate"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

// The deadlines of steps and undos that set none.
const (
	DefaultWithin     = time.Hour
	DefaultUndoWithin = 24 * time.Hour
)

// A Step is a step of a flow whose data has the type S. Make one with [Ask] or [Await].
type Step[S any] interface {
	define(*S) (flowstate.StepDefinition, error)
	shapes(consumer string) ([]shape.Reader, []shape.Writer)
}

// An AskStep sends a request of type Q, and waits for a reply of type R. Its methods return changed copies.
type AskStep[S, Q, R any] struct {
	def     flowstate.StepDefinition
	hasUndo bool
}

// Ask makes a step that sends a request and waits for its reply. payload makes the request from the flow's data; it may
// run more than once, and must have no side effects. The step's name is the request's type.
func Ask[S, Q, R any](request Request[Q, R], payload func(S) Q) AskStep[S, Q, R] {
	def := flowstate.StepDefinition{Name: request.Type, To: flowstate.Address{Consumer: request.Consumer, Type: request.Type}}
	if payload != nil {
		def.Request = func(data json.RawMessage) (_ json.RawMessage, err error) {
			defer catch(&err)
			s, err := decodeData[S](data)
			if err != nil {
				return nil, err
			}
			return json.Marshal(new(payload(s)))
		}
	}
	return AskStep[S, Q, R]{def: def}
}

// Named sets the name under which flows store the step. Use it for a second step of the same type.
func (s AskStep[S, Q, R]) Named(name string) AskStep[S, Q, R] { s.def.Name = name; return s }

// Within sets how long the step waits for its reply; default [DefaultWithin]. Then the flow is undone, this step
// included.
func (s AskStep[S, Q, R]) Within(d time.Duration) AskStep[S, Q, R] { s.def.Within = d; return s }

// Undo sets the event that undoes the request, and has the same payload. Give one to every request with an effect, the
// last included: without it, a request that timed out may still take effect.
func (s AskStep[S, Q, R]) Undo(u Undo[Q]) AskStep[S, Q, R] {
	s.def.Undo.To, s.hasUndo = flowstate.Address{Consumer: u.Consumer, Type: u.Type}, true
	return s
}

// UndoWithin sets how long the undo waits for its reply; default [DefaultUndoWithin]. Then the flow is dead.
func (s AskStep[S, Q, R]) UndoWithin(d time.Duration) AskStep[S, Q, R] {
	s.def.Undo.Within, s.hasUndo = d, true
	return s
}

// Apply sets a function that changes the flow's data by the reply. It may run more than once, and must have no side
// effects.
func (s AskStep[S, Q, R]) Apply(fn func(data *S, reply R)) AskStep[S, Q, R] {
	s.def.Apply = applier(fn, func(a flowstate.Answer) (reply R, err error) {
		err = json.Unmarshal(a.Payload, &reply)
		return reply, err
	})
	return s
}

func (s AskStep[S, Q, R]) define(*S) (flowstate.StepDefinition, error) {
	def := s.def
	errs := []error{checkAddress("request", def.To)}
	if def.Request == nil {
		errs = append(errs, errors.New("the function that makes the request is nil"))
	}
	if s.hasUndo {
		def.Undo.Within = cmp.Or(def.Undo.Within, DefaultUndoWithin)
		errs = append(errs, checkAddress("undo", def.Undo.To), checkDuration("UndoWithin", def.Undo.Within))
		// Behind another barrier, the undo would find no request, and succeed without undoing anything.
		if def.Undo.To.Consumer != def.To.Consumer || def.Undo.To.Type == def.To.Type {
			errs = append(errs, errors.New("the undo needs the request's consumer, and another type"))
		}
	}
	return def, errors.Join(errs...)
}

// An AwaitStep waits for a published event of type T. Its methods return changed copies.
type AwaitStep[S, T any] struct {
	def   flowstate.StepDefinition
	topic mesh.Topic[T]
}

// Await makes a step that waits for an event of the topic whose aggregate id is the flow's id. S is the type of the
// flow's data: Await[Order](ParcelShipped). An event that arrives before the step is kept, if the flow has started. The
// step's name is the topic's type.
func Await[S, T any](topic mesh.Topic[T]) AwaitStep[S, T] {
	return AwaitStep[S, T]{flowstate.StepDefinition{Name: topic.Type, Awaits: topic.Type}, topic}
}

// Named sets the name under which flows store the step. Use it for a second step of the same type.
func (s AwaitStep[S, T]) Named(name string) AwaitStep[S, T] { s.def.Name = name; return s }

// Within sets how long the step waits for its event; default [DefaultWithin]. Then the flow is undone.
func (s AwaitStep[S, T]) Within(d time.Duration) AwaitStep[S, T] { s.def.Within = d; return s }

// Apply sets a function that changes the flow's data by the event. It may run more than once, and must have no side
// effects.
func (s AwaitStep[S, T]) Apply(fn func(data *S, event T)) AwaitStep[S, T] {
	topic := s.topic
	s.def.Apply = applier(fn, func(a flowstate.Answer) (T, error) {
		return topic.Decode(mesh.Event{Type: topic.Type, ContentType: a.ContentType, Payload: a.Payload})
	})
	return s
}

func (s AwaitStep[S, T]) define(*S) (flowstate.StepDefinition, error) {
	return s.def, checkAddress("topic", flowstate.Address{Consumer: "any", Type: s.def.Awaits})
}

func applier[S, A any](fn func(*S, A), decode func(flowstate.Answer) (A, error)) func(json.RawMessage, flowstate.Answer) (json.RawMessage, error) {
	if fn == nil {
		return nil
	}
	return func(data json.RawMessage, a flowstate.Answer) (_ json.RawMessage, err error) {
		defer catch(&err)
		answer, err := decode(a)
		if err != nil {
			return nil, fmt.Errorf("decode the answer: %w", err)
		}
		s, err := decodeData[S](data)
		if err != nil {
			return nil, err
		}
		known, err := json.Marshal(&s)
		if err != nil {
			return nil, err
		}
		fn(&s, answer)
		changed, err := json.Marshal(&s)
		if err != nil {
			return nil, err
		}
		return keepUnknown(data, known, changed), nil
	}
}

func decodeData[S any](data json.RawMessage) (s S, err error) {
	if err = json.Unmarshal(data, &s); err != nil {
		err = fmt.Errorf("decode the flow's data: %w", err)
	}
	return s, err
}

// keepUnknown adds to changed the fields of stored that did not survive decoding, as known shows. During a deploy they
// belong to the other version of the type. It descends into objects, but not into arrays.
func keepUnknown(stored, known, changed json.RawMessage) json.RawMessage {
	var was, kept, now map[string]json.RawMessage
	if string(stored) == string(known) || json.Unmarshal(stored, &was) != nil || json.Unmarshal(known, &kept) != nil ||
		json.Unmarshal(changed, &now) != nil || now == nil {
		return changed
	}
	for name, value := range was {
		switch name := spelling(name, kept, now); {
		case kept[name] == nil && now[name] == nil:
			now[name] = value
		case kept[name] != nil && now[name] != nil:
			now[name] = keepUnknown(value, kept[name], now[name])
		}
	}
	merged, _ := json.Marshal(now) // every value has just been parsed
	return merged
}

// spelling returns the name that a stored field has in the objects. Decoding ignores case, so the old value under the
// other version's spelling could replace the new one.
func spelling(name string, objects ...map[string]json.RawMessage) string {
	for _, object := range objects {
		if object[name] != nil {
			return name
		}
		for other := range object {
			if strings.EqualFold(name, other) {
				return other
			}
		}
	}
	return name
}

// catch turns a panic of the application's code into an error, so that it counts as a failed attempt of the flow.
func catch(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v", p)
	}
}

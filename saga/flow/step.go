package flow

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/jsonx/shape"
)

// The deadlines of steps and undos that set none.
const (
	DefaultWithin     = time.Hour
	DefaultUndoWithin = 24 * time.Hour
)

// A Step is a step of a flow whose data has the type S. Make one with [Ask], [Await], [Sleep] or [NoReturn].
//
// The functions given to a step may run more than once, and must have no side effects. Unless the step is Named, its If,
// Until and payload may also run before it begins: whenever an earlier step begins, and in the caller's transaction of
// [Runner.Start] and [Runner.Update]. So they should read only the flow's data. One that takes a connection from the
// caller's pool can exhaust that pool.
type Step[S any] interface {
	define(*S) (flowstate.StepDefinition, error)
	shapes(consumer string) ([]shape.Reader, []shape.Writer)
}

// An AskStep sends a request of type Q, and waits for a reply of type R. Its methods return changed copies.
type AskStep[S, Q, R any] struct {
	def      flowstate.StepDefinition
	hasUndo  bool
	replaces []Step[S]
}

// Ask makes a step that sends a request and waits for its reply. payload makes the request from the flow's data; see
// [Step] for when it runs. The step's name is the request's type.
func Ask[S, Q, R any](request Request[Q, R], payload func(S) Q) AskStep[S, Q, R] {
	def := flowstate.StepDefinition{Name: request.Type, To: flowstate.Address{Consumer: request.Consumer, Type: request.Type}}
	if payload != nil {
		def.Request = func(data json.RawMessage) (_ json.RawMessage, err error) {
			defer catch(&err)
			s, err := decodeData[S](data)
			if err != nil {
				return nil, err
			}
			return jsonfields.Marshal(new(payload(s)))
		}
	}
	return AskStep[S, Q, R]{def: def}
}

// Named sets the name under which flows store the step, and by which they find it after a deploy. If you add a second
// step of a type, name both, and give the deployed one the name that it has had: by default, its type.
// An open flow that cannot tell which step is its own stalls until both are named.
func (s AskStep[S, Q, R]) Named(name string) AskStep[S, Q, R] {
	s.def.Name = name
	s.def.Named = true
	return s
}

// Replaces changes the request of a deployed step, which is an [Ask] of another type. The new step takes its name. Flows
// that have sent the old request go on with the old step, so its reply reaches the Apply that was written for it. The
// definition needs a higher Version, and an Upgrade even if its data is unchanged.
func (s AskStep[S, Q, R]) Replaces(old Step[S]) AskStep[S, Q, R] {
	s.replaces = append(slices.Clip(s.replaces), old)
	return s
}

// Within sets how long the step waits for its reply; default [DefaultWithin]. Then the flow is undone, this step
// included.
func (s AskStep[S, Q, R]) Within(d time.Duration) AskStep[S, Q, R] { s.def.Within = d; return s }

// Until takes the step's deadline from the flow's data, when the step begins and at each [Runner.Update]. If fn returns
// the zero time, Within applies. If the time has passed when the step begins, the request is not sent. After [NoReturn] it
// is sent, and the flow is dead until the reply comes. fn may also run earlier; see [Step].
func (s AskStep[S, Q, R]) Until(fn func(data S) time.Time) AskStep[S, Q, R] {
	s.def.Until = ofData(fn)
	return s
}

// If makes the step optional. The flow skips the step if fn returns false when the step is reached. fn may also run
// earlier; see [Step].
func (s AskStep[S, Q, R]) If(fn func(data S) bool) AskStep[S, Q, R] {
	s.def.If = ofData(fn)
	return s
}

// Undo sets the event that undoes the request. It is sent with the request's payload. Give an undo to every request
// that has an effect, even in the last step: without one, a request that timed out may still take effect. The undos of open
// flows keep their payload over a deploy, so a new field of Q must be optional, and a renamed one flags those flows.
func (s AskStep[S, Q, R]) Undo(u Undo[Q]) AskStep[S, Q, R] {
	s.def.Undo.To = flowstate.Address{Consumer: u.Consumer, Type: u.Type}
	s.def.Renamed = renamedField[Q]
	s.hasUndo = true
	return s
}

// UndoWithin sets how long the undo waits for its reply; default [DefaultUndoWithin]. Then the flow is dead.
func (s AskStep[S, Q, R]) UndoWithin(d time.Duration) AskStep[S, Q, R] {
	s.def.Undo.Within = d
	s.hasUndo = true
	return s
}

// Apply sets a function that updates the flow's data from the reply. It may run more than once, and must have no side
// effects. A reply that lacks a required field of R stalls the flow, until a deploy makes the field optional; see
// [mesh.Handle].
func (s AskStep[S, Q, R]) Apply(fn func(data *S, reply R)) AskStep[S, Q, R] {
	s.def.Apply = applier(s.def.Name, fn, func(a flowstate.Answer) (reply R, err error) {
		err = jsonfields.Unmarshal(a.Payload, &reply)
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
		// Another consumer may have another barrier. There the undo would find no request, and succeed without undoing
		// anything.
		if def.Undo.To.Consumer != def.To.Consumer || def.Undo.To.Type == def.To.Type {
			errs = append(errs, errors.New("the undo needs the request's subscriber, and another type"))
		}
	}
	for _, step := range s.replaces {
		errs = append(errs, replace(&def, step))
	}
	return def, errors.Join(errs...)
}

// replace adds an old step to the one that replaces it.
func replace[S any](def *flowstate.StepDefinition, step Step[S]) (err error) {
	var old flowstate.StepDefinition
	if step != nil {
		old, err = step.define(nil)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the argument of Replaces: %w", err)
	case old.To.Type == "" || old.To.Type == def.To.Type:
		return errors.New("the argument of Replaces must be an Ask of another type")
	case def.Named && def.Name != old.Name:
		return fmt.Errorf("it must keep the name of the step that it replaces, %s", old.Name)
	}
	def.Name = old.Name
	def.Named = true
	def.Replaced = slices.Concat(def.Replaced, []flowstate.StepDefinition{old}, old.Replaced)
	return nil
}

// A SleepStep lets time pass. Its methods return changed copies.
type SleepStep[S any] struct{ def flowstate.StepDefinition }

// Sleep makes a step that waits for d: Sleep[Order](24 * time.Hour). The flow can be cancelled meanwhile. The step's name
// is "sleep".
func Sleep[S any](d time.Duration) SleepStep[S] {
	return SleepStep[S]{flowstate.StepDefinition{Name: "sleep", Kind: flowstate.KindSleep, Within: d}}
}

// Named sets the name under which flows store the step. Before you add a second sleep, see [AskStep.Named].
func (s SleepStep[S]) Named(name string) SleepStep[S] {
	s.def.Name = name
	s.def.Named = true
	return s
}

// Until takes the end of the sleep from the flow's data. If fn returns the zero time, the duration given to [Sleep]
// applies, which may then be 0.
func (s SleepStep[S]) Until(fn func(data S) time.Time) SleepStep[S] {
	s.def.Until = ofData(fn)
	return s
}

// If makes the step optional; see [AskStep.If].
func (s SleepStep[S]) If(fn func(data S) bool) SleepStep[S] {
	s.def.If = ofData(fn)
	return s
}

func (s SleepStep[S]) define(*S) (flowstate.StepDefinition, error) {
	if s.def.Within == 0 && s.def.Until != nil {
		return s.def, nil
	}
	return s.def, checkDuration("the duration of Sleep", s.def.Within)
}

// NoReturn makes the point of no return. Once the steps before it are done, the flow cannot be cancelled or undone. If a
// later step is refused or times out, the flow is dead, and waits for an operator or for the late answer.
//
// Flows that started before NoReturn was added do not have it. Keep the undos of the later steps until those flows have
// finished. Otherwise such a flow is flagged if it is undone after one of those steps.
func NoReturn[S any]() Step[S] { return noReturn[S]{} }

type noReturn[S any] struct{}

func (noReturn[S]) define(*S) (flowstate.StepDefinition, error) {
	return flowstate.StepDefinition{Name: "no return", Kind: flowstate.KindNoReturn}, nil
}

package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"
)

// Defaults of an action and its compensation.
const (
	DefaultCallTimeout = 30 * time.Second
	DefaultTries       = 3
	DefaultPause       = 200 * time.Millisecond
)

// An Action fulfils requirements of type R of aggregates of type A in an external system, which answers with a T. It is a value
// without state, registered once. R and T are kept as JSON in the log: Compensate sees only the fields that survive JSON.
type Action[A, R, T any] struct {
	// Code is stable: it is stored in the log, and names the action to the process that compensates it. 1 to 128 bytes.
	// Config.Service becomes its prefix.
	Code string
	// Forward makes the call, under the key. See [NotApplied] for its errors.
	Forward func(ctx context.Context, k Key, a A, r R) (T, error)
	// Apply tells the aggregate the answer, by domain methods only. Optional.
	Apply func(a A, answer T) error
	// Compensate undoes the call of that key. answer is nil when the call's outcome is unknown: then
	// it may have happened, may happen yet, or never happens, and a call that never happened counts as
	// undone. It must bear being repeated, and being run twice at once.
	Compensate func(ctx context.Context, k Key, r R, answer *T) error
	// Lookup is for systems without a barrier: it is asked before a call of unknown outcome is compensated. It returns the
	// answer; [NotApplied] if the call was not applied and can no longer be; any other error if it cannot tell, which counts
	// as a failed compensation. Optional.
	Lookup func(ctx context.Context, k Key, r R) (T, error)
	// Timeout of Forward. Default 30 s. A function that has not returned a second after its timeout is given up ([ErrGivenUp]) and
	// left running, so Forward must not use the aggregate after its timeout.
	Timeout time.Duration
	// LookupTimeout and CompensateTimeout bound each call of these functions. Default: Timeout.
	LookupTimeout, CompensateTimeout time.Duration
	// Retry is for compensating in the caller's goroutine; the relay tries once in each pass.
	Retry Retry
}

// Retry bounds how often a compensation is tried.
type Retry struct {
	Tries int           // 1 to 100; default 3
	Pause time.Duration // between two tries; default 200 ms
}

// Actions is a list of [Action] values of any type arguments.
type Actions []interface {
	erase(strict bool) (*action, error)
}

// action is an Action whose types are forgotten. An answer is a T for forward and apply, and a *T for the others.
type action struct {
	code        string
	requirement reflect.Type
	owner       reflect.Type // of aggregates
	retry       Retry
	forward     func(ctx context.Context, k Key, a, r any) (answer any, err error)
	apply       func(a, answer any) error                                       // nil: none
	lookup      func(ctx context.Context, k Key, r any) (answer any, err error) // nil: none
	compensate  func(ctx context.Context, k Key, r, answer any) error
	decode      func(request, result []byte) (r, answer any, err error)

	forwardCall, lookupCall, compensateCall callback
}

func (act Action[A, R, T]) erase(strict bool) (*action, error) {
	if err := act.check(strict); err != nil {
		return nil, fmt.Errorf("register action %.128q: %w", act.Code, err)
	}
	timeout := cmp.Or(act.Timeout, DefaultCallTimeout)
	e := &action{
		code: act.Code, requirement: reflect.TypeFor[R](), owner: reflect.TypeFor[A](),
		retry: Retry{cmp.Or(act.Retry.Tries, DefaultTries), cmp.Or(act.Retry.Pause, DefaultPause)},
		forward: func(ctx context.Context, k Key, a, r any) (any, error) {
			return act.Forward(ctx, k, a.(A), r.(R))
		},
		compensate: func(ctx context.Context, k Key, r, answer any) error {
			return act.Compensate(ctx, k, r.(R), answer.(*T))
		},
		decode:         decodeStep[R, T],
		forwardCall:    callback{name: "Forward", timeout: timeout},
		lookupCall:     callback{name: "Lookup", timeout: cmp.Or(act.LookupTimeout, timeout)},
		compensateCall: callback{name: "Compensate", timeout: cmp.Or(act.CompensateTimeout, timeout)},
	}
	if act.Apply != nil {
		e.apply = func(a, answer any) error {
			typed, _ := answer.(T) // fails for the nil of an interface type
			return act.Apply(a.(A), typed)
		}
	}
	if act.Lookup != nil {
		e.lookup = func(ctx context.Context, k Key, r any) (any, error) {
			found, err := act.Lookup(ctx, k, r.(R))
			return &found, err
		}
	}
	return e, nil
}

func decodeStep[R, T any](request, result []byte) (any, any, error) {
	var r R
	if err := decode(request, &r); err != nil {
		return nil, nil, fmt.Errorf("decode the request: %w", err)
	}
	var answer *T
	if result != nil {
		answer = new(T)
		if err := decode(result, answer); err != nil {
			return nil, nil, fmt.Errorf("decode the result: %w", err)
		}
	}
	return r, answer, nil
}

// check reports everything that is wrong. Without strict it accepts requirement types that lose their content in JSON: programs that
// use Register may compensate by the key alone.
func (act Action[A, R, T]) check(strict bool) error {
	errs := []error{checkText("Code", act.Code, maxCode)}
	bad := func(is bool, reason string) {
		if is {
			errs = append(errs, errors.New(reason))
		}
	}
	owner := reflect.TypeFor[A]()
	bad(act.Code == "", "Code must be 1 to 128 bytes")
	bad(act.Forward == nil, "Forward is missing")
	bad(act.Compensate == nil, "Compensate is missing")
	bad(owner.Kind() != reflect.Interface && !owner.Implements(reflect.TypeFor[Aggregate]()),
		owner.String()+" is not an Aggregate: use a pointer to a struct that embeds saga.AggregateRoot")
	bad(reflect.TypeFor[R]().Kind() == reflect.Interface, "the requirement's type must not be an interface")
	bad(act.Timeout < 0, "Timeout is negative")
	bad(act.LookupTimeout < 0, "LookupTimeout is negative")
	bad(act.CompensateTimeout < 0, "CompensateTimeout is negative")
	bad(act.Retry.Tries < 0 || act.Retry.Tries > 100, "Retry.Tries must be 1 to 100")
	bad(act.Retry.Pause < 0, "Retry.Pause is negative")
	if err := checkJSON(reflect.TypeFor[R](), strict); err != nil {
		errs = append(errs, fmt.Errorf("the requirement does not survive JSON: %w", err))
	}
	if err := checkJSON(reflect.TypeFor[T](), true); err != nil {
		errs = append(errs, fmt.Errorf("the answer does not survive JSON: %w", err))
	}
	return errors.Join(errs...)
}

package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"jetmesh/internal/jsonx/shape"
)

// Defaults for [Action] and [Retry].
const (
	defaultCallTimeout = 30 * time.Second
	defaultTries       = 3
	defaultPause       = 200 * time.Millisecond
)

// An Action is a call to an external system, together with the call that undoes it. It fulfils requirements of type R
// for aggregates of type A, and the external system answers with a T. An Action holds no state and is registered once.
// The saga log stores R and T as JSON, so Compensate sees only the fields that JSON preserves.
type Action[A, R, T any] struct {
	// Code identifies the action in the saga log, so that another process can compensate it. It is also the version of R
	// and T: to change them, add an action with a new Code, and keep this one until its sagas have ended. It is 1 to 128
	// bytes long, and is stored with Config.Service as its prefix.
	Code string
	// Forward calls the external system, passing k as the idempotency key. See [NotApplied] for how its errors are
	// treated.
	Forward func(ctx context.Context, k Key, a A, r R) (T, error)
	// Apply passes the answer to the aggregate. It should call only domain methods. Optional.
	Apply func(a A, answer T) error
	// Compensate undoes the call that was made with key k. answer is nil if the call's outcome is unknown: the call may
	// have been applied, may still arrive, or may never arrive. A call that never arrived counts as undone. Compensate
	// must be idempotent, and safe to run twice concurrently.
	Compensate func(ctx context.Context, k Key, r R, answer *T) error
	// Lookup asks the external system whether a call was applied. It is meant for systems without a [Barrier], and runs
	// before a call of unknown outcome is compensated. It returns the call's answer, or a [NotApplied] error if the
	// call was not applied and never can be. Any other error counts as a failed compensation, and so does a network
	// error in NotApplied. Optional.
	Lookup func(ctx context.Context, k Key, r R) (T, error)
	// Timeout bounds Forward. Default 30 s. If a function has not returned one second after its timeout, the saga stops
	// waiting ([ErrGivenUp]) and leaves it running, so Forward must not use the aggregate after its timeout.
	Timeout time.Duration
	// LookupTimeout and CompensateTimeout bound each call of Lookup and Compensate. Default: Timeout.
	LookupTimeout, CompensateTimeout time.Duration
	// Retry applies to the immediate rollback in the caller's goroutine. The relay tries each step once per pass.
	Retry Retry
}

// Retry bounds how often a compensation is tried.
type Retry struct {
	Tries int           // number of tries, 1 to 100; default 3
	Pause time.Duration // wait between two tries; default 200 ms
}

// Actions is a list of [Action] values of any type arguments.
type Actions []interface {
	erase(strict bool) (*action, error)
}

// action is a type-erased [Action]. The answer is a T in forward and apply, and a *T in the other functions.
type action struct {
	code            string
	requirementType reflect.Type
	aggregateType   reflect.Type
	retry           Retry
	forward         func(ctx context.Context, k Key, a, r any) (answer any, err error)
	apply           func(a, answer any) error                                       // nil if Action.Apply is not set
	lookup          func(ctx context.Context, k Key, r any) (answer any, err error) // nil if Action.Lookup is not set
	compensate      func(ctx context.Context, k Key, r, answer any) error
	decode          func(request, result []byte) (r, answer any, err error)
	checkStored     func(loggedStep) error
	requestShape    shape.Shape

	forwardCall, lookupCall, compensateCall callback
}

// erase validates the action and converts it to its type-erased form.
func (act Action[A, R, T]) erase(strict bool) (*action, error) {
	if err := act.check(strict); err != nil {
		return nil, fmt.Errorf("register action %.128q: %w", act.Code, err)
	}
	timeout := cmp.Or(act.Timeout, defaultCallTimeout)
	e := &action{
		code: act.Code, requirementType: reflect.TypeFor[R](), aggregateType: reflect.TypeFor[A](),
		retry: Retry{cmp.Or(act.Retry.Tries, defaultTries), cmp.Or(act.Retry.Pause, defaultPause)},
		forward: func(ctx context.Context, k Key, a, r any) (any, error) {
			return act.Forward(ctx, k, a.(A), r.(R))
		},
		compensate: func(ctx context.Context, k Key, r, answer any) error {
			return act.Compensate(ctx, k, r.(R), answer.(*T))
		},
		decode:         decodeStep[R, T],
		checkStored:    checkStoredStep[R, T],
		requestShape:   shape.OfStored(reflect.TypeFor[R]()),
		forwardCall:    callback{name: "Forward", timeout: timeout},
		lookupCall:     callback{name: "Lookup", timeout: cmp.Or(act.LookupTimeout, timeout)},
		compensateCall: callback{name: "Compensate", timeout: cmp.Or(act.CompensateTimeout, timeout)},
	}
	if act.Apply != nil {
		e.apply = func(a, answer any) error {
			typed, _ := answer.(T) // the assertion fails if T is an interface and the answer is nil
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

// checkStoredStep fails if a field of R or T seems to have been renamed since the step was stored.
func checkStoredStep[R, T any](s loggedStep) error {
	// An answer's type often belongs to a library, and has many optional fields. Their absence is no sign of a rename.
	return errors.Join(checkRenamed[R](s.Request, append([]string{}, s.blank...)), checkRenamed[T](s.Result, nil))
}

// check reports all mistakes in the action at once. With strict it also rejects a type R that does not survive JSON
// encoding. Register is not strict, because its callers may need only the step's key to compensate.
func (act Action[A, R, T]) check(strict bool) error {
	errs := []error{checkText("Code", act.Code, maxCodeBytes)}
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

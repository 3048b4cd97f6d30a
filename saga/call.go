package saga

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/text/errortext"
)

const (
	// callGrace is how long a callback may take to return after its context has ended.
	callGrace = time.Second
	// maxAbandonedCalls is how many abandoned calls of one callback may be running. Further calls fail, which bounds
	// the goroutine leak.
	maxAbandonedCalls = 1000
)

// A callback is one function of an action: Forward, Lookup or Compensate.
type callback struct {
	name    string
	timeout time.Duration
	hanging atomic.Int64 // abandoned calls that are still running
}

// A callResult holds a callback's return values, or its panic.
type callResult struct {
	answer   any
	err      error
	panicked any
}

var errTooManyAbandoned = errors.New("too many earlier calls still hang; make the action honour its context, and restart the process")

// A caller invokes the callbacks of one step. Go cannot stop a function that ignores its context, so each call runs in
// its own goroutine, which the caller can abandon.
type caller struct {
	act     *action
	step    Key
	code    string // the action's code as stored, with the service prefix
	metrics metrics
	logger  *zerolog.Logger
}

// call runs fn and waits for it. It abandons fn callGrace after the timeout expires or interrupt is closed. If an
// abandoned fn returns later, its result is passed to late.
func (c caller) call(ctx context.Context, cb *callback, interrupt <-chan struct{}, fn func(context.Context) (any, error), late func(callResult)) callResult {
	if cb.hanging.Load() >= maxAbandonedCalls {
		return callResult{err: fmt.Errorf("%s of action %q was not called: %w", cb.name, c.code, errTooManyAbandoned)}
	}
	deadline := time.Now().Add(cb.timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	replied, left := make(chan callResult), make(chan struct{})
	go func() {
		r := callResult{err: errGoexit}
		defer func() {
			r.panicked = recover()
			if r.panicked != nil {
				r.err = fmt.Errorf("%s panicked: %v", cb.name, r.panicked)
				c.withStepFields(c.logger.Error()).Str("error", errortext.Of(r.err)).Bytes("stack", debug.Stack()).Msg("a saga action panicked")
			}
			select {
			case replied <- r:
			case <-left:
				if late != nil {
					late(r)
				}
				cb.hanging.Add(-1)
				c.metrics.hanging.Dec()
			}
		}()
		r.answer, r.err = fn(ctx)
		if r.err != nil && !time.Now().Before(deadline) {
			r.err = fmt.Errorf("%s of action %q ran into its Timeout of %v: %w", cb.name, c.code, cb.timeout, r.err)
		}
	}()
	timer := time.NewTimer(cb.timeout)
	defer timer.Stop()
	select {
	case r := <-replied:
		return r
	case <-timer.C:
	case <-interrupt:
	}
	timer.Reset(callGrace)
	select {
	case r := <-replied:
		return r
	case <-timer.C:
	}
	cb.hanging.Add(1)
	c.metrics.hanging.Inc()
	c.metrics.givenUp.WithLabelValues(c.code).Inc()
	close(left)
	c.withStepFields(c.logger.Warn()).Str("call", cb.name).Msg("a saga action ignores its context; the call was given up")
	return callResult{err: fmt.Errorf("%s of action %q (Timeout of %v) %w: %w", cb.name, c.code, cb.timeout, ErrGivenUp, context.Cause(ctx))}
}

func (c caller) withStepFields(e *zerolog.Event) *zerolog.Event {
	return e.Int("step", c.step.Seq).Str("code", c.code)
}

// forward runs the action's Forward. It waits for the full timeout even if ctx ends, because a call with a known
// outcome is safer to undo.
func (c caller) forward(ctx context.Context, aggregate, requirement any, request []byte) callResult {
	r := c.call(ctx, &c.act.forwardCall, nil, func(ctx context.Context) (any, error) {
		return c.act.forward(ctx, c.step, aggregate, requirement)
	}, func(r callResult) { c.undoLate(context.WithoutCancel(ctx), request, r) })
	if errors.Is(r.err, errTooManyAbandoned) {
		r.err = NotApplied(r.err)
	}
	return r
}

// undoLate compensates a Forward call that returned after it was abandoned. A system without a barrier may have applied
// the call after the saga's own compensation.
func (c caller) undoLate(ctx context.Context, request []byte, r callResult) {
	if hadNoEffect(r.err) {
		return
	}
	var result []byte
	if r.err == nil {
		result, _ = encode(r.answer) // if encoding fails, the call is compensated as one of unknown outcome
	}
	if err := c.compensate(ctx, request, result); err != nil {
		c.withStepFields(c.logger.Error()).Str("error", errortext.Of(err)).Msg("a call returned after it was given up, and could not be compensated")
	}
}

// compensate makes one attempt to undo the step, from its stored request and result.
func (c caller) compensate(ctx context.Context, request, result []byte) error {
	requirement, answer, err := c.act.decode(request, result)
	if err != nil {
		return err
	}
	if result == nil && c.act.lookup != nil {
		found := c.call(ctx, &c.act.lookupCall, ctx.Done(), func(ctx context.Context) (any, error) {
			return c.act.lookup(ctx, c.step, requirement)
		}, nil)
		unreachable := errors.As(found.err, new(*net.OpError))
		switch {
		case IsNotApplied(found.err) && !unreachable: // a failed connection says nothing about the call
			return nil
		case found.err != nil:
			return fmt.Errorf("look the call up: %w", found.err)
		}
		answer = found.answer
	}
	return c.call(ctx, &c.act.compensateCall, ctx.Done(), func(ctx context.Context) (any, error) {
		return nil, c.act.compensate(ctx, c.step, requirement, answer)
	}, nil).err
}

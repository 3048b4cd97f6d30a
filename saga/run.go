package saga

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"

	"jetmesh/mesh"
)

// A run is one execution of a unit.
type run struct {
	x       *Executor
	entries []entry
	request request
	logger  zerolog.Logger
	header  sagaHeader
	log     sagaLog
	queue   []required
	events  []mesh.Event
	steps   int          // that the log may know
	last    *callOutcome // how the last step ended, not in the log yet

	checkedRequirements, checkedEvents int // by preflight

	inDoubt bool   // the business transaction may have committed
	xid     string // its number, if rolledBack needs it
}

// required is a requirement and the aggregate that has it.
type required struct {
	value any
	by    entry
}

func (r *run) run(ctx context.Context) (err error) {
	repeated := false
	if r.request.id == "" {
		err = r.execute(ctx)
	} else {
		repeated, err = r.once(ctx)
	}
	r.x.count(repeated, err)
	if r.logged() {
		r.x.warnWithoutRelay(ctx, err)
	}
	return err
}

// logged reports whether a durable log holds steps of the saga.
func (r *run) logged() bool { return r.x.cfg.Log != nil && r.steps > 0 }

func (r *run) execute(ctx context.Context) (err error) {
	if err := r.logic(ctx); err != nil {
		return err
	}
	if len(r.queue) > 0 || r.request.id != "" {
		if err := r.x.checkDatabase(ctx); err != nil {
			return err
		}
		if ctx, err = r.begin(ctx); err != nil {
			return err
		}
	}
	if len(r.queue) == 0 {
		return r.withoutCalls(ctx)
	}
	if err := r.preflight(ctx); err != nil {
		return err
	}
	returned := false
	defer func() {
		if !returned { // a callback panicked, and the panic goes on after this
			r.undo(ctx, errPanic)
		}
	}()
	err = r.forward(ctx)
	if err == nil {
		err = r.commit(ctx)
	}
	returned = true
	if err != nil {
		return r.undo(ctx, err)
	}
	return nil
}

func (r *run) withoutCalls(ctx context.Context) error {
	if err := r.rules(ctx); err != nil {
		return err
	}
	err := r.commit(ctx)
	if err != nil && r.inDoubt {
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return err
}

// logic is the first phase: all aggregates, and their requirements.
func (r *run) logic(ctx context.Context) error {
	var found findings
	for _, e := range r.entries {
		if err := found.add(e.logic(ctx)); err != nil {
			return err
		}
		r.collect(e)
	}
	return found.err()
}

func (r *run) rules(ctx context.Context) error {
	var found findings
	for _, e := range r.entries {
		if err := found.add(e.rules(ctx)); err != nil {
			return err
		}
	}
	return found.err()
}

func (r *run) name() string {
	for _, e := range r.entries {
		if e.name() != "" {
			return e.name()
		}
	}
	return r.x.cfg.Name
}

func (r *run) collect(e entry) {
	events, requirements := e.take()
	r.events = append(r.events, events...)
	for _, value := range requirements {
		r.queue = append(r.queue, required{value, e})
	}
}

// begin names the saga.
func (r *run) begin(ctx context.Context) (context.Context, error) {
	id, err := uuid.NewV7()
	if err != nil {
		return ctx, fmt.Errorf("saga: make an id: %w", err)
	}
	var traced mesh.Event
	traced.Trace(ctx)
	r.header = sagaHeader{
		Ref: sagaRef{ID: id.String(), Epoch: 1}, Name: r.name(), Owner: r.x.cfg.Instance + "#" + id.String()[24:],
		TraceID: traced.TraceID, Lease: r.x.cfg.Lease,
	}
	r.logger = r.x.cfg.Logger.With().Str("saga_id", r.header.ID).Str("name", r.header.Name).Str("trace_id", r.header.TraceID).Logger()
	if r.log = r.x.cfg.Log; r.log == nil {
		r.log = new(memory)
	}
	return mesh.WithTraceID(ctx, traced.TraceID), nil
}

// forward makes the calls and checks the rules, and keeps the lease meanwhile. Applying an answer may bring further requirements.
func (r *run) forward(ctx context.Context) error {
	act, step, err := r.appendStep(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ctx, stop := keep(ctx, r.log, r.header.Ref, r.header.Lease)
	defer stop()
	// Apply and Rules run in the caller's goroutine and cannot be given up. If they hang, the lease must end.
	bounded := func(fn func() error) error {
		defer time.AfterFunc(r.x.cfg.RulesTimeout, func() { cancel(errRulesTimeout) }).Stop()
		err := fn()
		if cause := context.Cause(ctx); cause != nil && (err == nil || err == context.Canceled) {
			return cause
		}
		return err
	}
	for {
		q := r.queue[step.Seq-1]
		answer, err := r.call(ctx, act, step, q)
		if err == nil && act.apply != nil {
			err = bounded(func() error { return act.apply(q.by.aggregate(), answer) })
		}
		if err != nil {
			return err
		}
		r.collect(q.by)
		if r.steps == len(r.queue) {
			return bounded(func() error { return r.rules(ctx) })
		}
		if err = r.preflight(ctx); err != nil {
			return err
		}
		if act, step, err = r.appendStep(ctx); err != nil {
			return err
		}
	}
}

// encode finds a requirement's action, and returns the requirement as the log stores it.
func (r *run) encode(q required) (*action, []byte, error) {
	act, err := r.x.cfg.Registry.resolve(q.value, q.by.aggregate())
	if err != nil {
		return nil, nil, err
	}
	request, err := encode(q.value)
	if err != nil {
		return nil, nil, fmt.Errorf("saga: encode the request of action %q: %w", act.code, err)
	}
	return act, request, nil
}

// appendStep logs the next step before its call.
func (r *run) appendStep(ctx context.Context) (*action, loggedStep, error) {
	// The requirement is encoded again: it may point to a value that an earlier Apply has set.
	act, request, err := r.encode(r.queue[r.steps])
	if err != nil {
		return nil, loggedStep{}, err
	}
	next := loggedStep{Seq: r.steps + 1, Code: r.x.actions.prefix + act.code, State: StepPending, Request: request}
	fault("append")
	switch {
	case r.steps > 0:
		err = r.log.Append(ctx, r.header.Ref, r.last, next)
	case r.request.id != "":
		err = r.beginRequest(ctx, next)
	default:
		err = r.log.Begin(ctx, r.header, next)
	}
	if err != nil { // not called, whether or not the log has the step
		return nil, next, err
	}
	r.steps, r.last = next.Seq, nil
	fault("appended")
	return act, next, nil
}

// call runs Forward, and remembers how it ended.
func (r *run) call(ctx context.Context, act *action, s loggedStep, q required) (answer any, err error) {
	reply := caller{act, Key{r.header.ID, s.Seq}, s.Code, r.x.metrics, &r.logger}.forward(ctx, q.by.aggregate(), q.value, s.Request)
	if reply.panicked != nil {
		panic(reply.panicked)
	}
	fault("called")
	if reply.err != nil {
		r.last = &callOutcome{Seq: s.Seq, State: StepPending, Error: short(reply.err.Error())}
		if IsNotApplied(reply.err) {
			r.last.State = StepNotApplied
		}
		return nil, reply.err
	}
	result, err := encode(reply.answer)
	if err != nil {
		return nil, fmt.Errorf("saga: encode the result of action %q: %w", act.code, err)
	}
	r.last = &callOutcome{Seq: s.Seq, State: StepExecuted, Result: result}
	return reply.answer, nil
}

package saga

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
)

// A run is one execution of a unit.
type run struct {
	x           *Executor
	works       []anyWork
	request     request
	scopes      []string // see [Executor.scopesOf]
	tries       tries
	logger      zerolog.Logger
	header      sagaHeader
	headers     map[string]string // those of the context that travel
	log         sagaLog
	queue       []queuedRequirement
	events      []mesh.Event
	loggedSteps int          // number of steps written to the log
	lastCall    *callOutcome // outcome of the latest call, not yet logged
	remembered  memoryLog    // the logged steps, in case the database loses them
	recordings  int          // how often it was found to have lost some
	aborted     bool         // the rollback has begun

	checkedRequirements, checkedEvents int // requirements and events that preflight has validated

	inDoubt bool   // the business transaction may have committed
	xid     string // the transaction's id, set only if its status may have to be queried
}

// A queuedRequirement is a requirement together with the work whose aggregate asked for it.
type queuedRequirement struct {
	value any
	work  anyWork
}

func (r *run) run(ctx context.Context) (err error) {
	repeated := false
	if r.request.id == "" {
		err = r.execute(ctx)
	} else {
		repeated, err = r.executeOnce(ctx)
		r.freeForRetry(ctx, err)
	}
	r.warnOfCopiedAggregates(ctx)
	r.x.countExecution(repeated, err)
	if r.hasDurableSteps() {
		r.x.standby.catchUp(ctx)
		r.x.warnWithoutRelay(ctx)
	}
	return err
}

// hasDurableSteps reports whether a durable log holds steps of the saga.
func (r *run) hasDurableSteps() bool { return r.x.log != nil && r.loggedSteps > 0 }

func (r *run) execute(ctx context.Context) (err error) {
	if err := r.logic(ctx); err != nil {
		return err
	}
	if err := r.checkRetries(ctx); err != nil {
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
		return r.commitWithoutCalls(ctx)
	}
	if err := r.preflight(ctx); err != nil {
		return err
	}
	returned := false
	defer func() {
		if !returned { // a callback panicked: roll back, then let the panic continue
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

func (r *run) commitWithoutCalls(ctx context.Context) error {
	if err := r.rules(ctx); err != nil {
		return err
	}
	err := r.commit(ctx)
	if err != nil && r.inDoubt {
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return err
}

// logic runs the first phase: it calls each work's Logic and collects the events and requirements.
func (r *run) logic(ctx context.Context) error {
	var found brokenRuleList
	for _, e := range r.works {
		err := found.add(e.logic(ctx))
		r.tries.note(e)
		if err != nil {
			return err
		}
		r.collect(e)
	}
	return found.err()
}

func (r *run) rules(ctx context.Context) error {
	var found brokenRuleList
	for _, e := range r.works {
		if err := found.add(e.rules(ctx)); err != nil {
			return err
		}
	}
	return found.err()
}

func (r *run) name() string {
	for _, e := range r.works {
		if e.name() != "" {
			return e.name()
		}
	}
	return r.x.cfg.Name
}

func (r *run) collect(e anyWork) {
	events, requirements := e.take()
	r.events = append(r.events, events...)
	for _, value := range requirements {
		r.queue = append(r.queue, queuedRequirement{value, e})
	}
}

// begin gives the saga its id, trace id, logger and log. It writes nothing yet.
func (r *run) begin(ctx context.Context) (context.Context, error) {
	id, err := uuid.NewV7()
	if err != nil {
		return ctx, fmt.Errorf("saga: make an id: %w", err)
	}
	ref, err := r.newRef(ctx, id)
	if err != nil {
		return ctx, err
	}
	var traced mesh.Event
	traced.Trace(ctx)
	r.header = sagaHeader{
		sagaRef: ref, Name: r.name(), Owner: r.x.cfg.Instance + "#" + id.String()[24:],
		TraceID: traced.TraceID, Lease: r.x.cfg.Lease,
	}
	travel.List(r.x.cfg.ContextHeaders).Fill(ctx, &traced)
	r.headers = traced.Headers
	if len(r.headers) > 0 {
		state, _ := encode(storedFailure{Headers: r.headers}) // strings always encode
		r.header.undoState = string(state)
	}
	ctx = mesh.WithTraceID(ctx, traced.TraceID)
	r.logger = r.x.cfg.Logger.With().Ctx(ctx).Str("saga_id", r.header.ID).Str("name", r.header.Name).Str("trace_id", r.header.TraceID).Logger()
	r.log = r.x.log
	if r.log == nil {
		r.log = new(memoryLog)
	}
	return ctx, nil
}

// forward calls the actions and then checks the rules, renewing the lease throughout. An Apply may add further
// requirements.
func (r *run) forward(ctx context.Context) error {
	act, step, err := r.appendStep(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ctx, stop := keepLease(ctx, r.log, r.header.sagaRef, r.header.Lease)
	defer stop()
	// Apply and Rules run in the caller's goroutine and cannot be abandoned. If they hang, cancelling ctx stops the
	// lease renewal, so that a relay can take over.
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
			err = bounded(func() error { return act.apply(q.work.aggregate(), answer) })
		}
		if err != nil {
			return err
		}
		r.collect(q.work)
		if r.loggedSteps == len(r.queue) {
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
func (r *run) encode(q queuedRequirement) (*action, []byte, error) {
	act, err := r.x.cfg.Registry.resolve(q.value, q.work.aggregate())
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
	// Encode the requirement again after preflight: it may point to a value that an earlier Apply has set.
	act, request, err := r.encode(r.queue[r.loggedSteps])
	if err != nil {
		return nil, loggedStep{}, err
	}
	next := loggedStep{Seq: r.loggedSteps + 1, Code: r.x.actions.prefix + act.code, State: StepPending, Request: request}
	if r.x.log != nil {
		next.blank = shape.DriftOf(act.requestShape, request).Missing
	}
	fault("append")
	switch {
	case r.loggedSteps > 0:
		err = r.log.Append(ctx, r.header.sagaRef, r.lastCall, next)
	case r.request.id != "":
		err = r.beginRequest(ctx, next)
	default:
		err = r.log.Begin(ctx, r.header, next)
	}
	if err != nil { // the action is not called, even if the write did reach the log
		return nil, next, err
	}
	r.remembered.recordOutcome(r.lastCall)
	r.remembered.steps = append(r.remembered.steps, next)
	r.loggedSteps = next.Seq
	r.lastCall = nil
	fault("appended")
	return act, next, nil
}

// call runs the step's Forward and keeps the outcome in r.lastCall.
func (r *run) call(ctx context.Context, act *action, s loggedStep, q queuedRequirement) (answer any, err error) {
	warnOfLoss(ctx, s.Code, q.value)
	defer watchCall(ctx, Key{r.header.ID, s.Seq}, s.Code)()
	reply := caller{act, Key{r.header.ID, s.Seq}, s.Code, r.x.metrics, &r.logger}.forward(ctx, q.work.aggregate(), q.value, s.Request)
	if reply.panicked != nil {
		panic(reply.panicked)
	}
	fault("called")
	if reply.err != nil {
		r.lastCall = &callOutcome{Seq: s.Seq, State: StepPending, Error: storedText(reply.err)}
		if hadNoEffect(reply.err) {
			r.lastCall.State = StepNotApplied
		}
		return nil, reply.err
	}
	result, err := encode(reply.answer)
	if err != nil {
		return nil, fmt.Errorf("saga: encode the result of action %q: %w", act.code, err)
	}
	warnOfLoss(ctx, s.Code, reply.answer)
	r.lastCall = &callOutcome{Seq: s.Seq, State: StepExecuted, Result: result}
	return reply.answer, nil
}

// warnOfLoss runs only in tests, because Compensate may need nothing but the key.
func warnOfLoss(ctx context.Context, code string, stored any) {
	if !advice.InTest(ctx) {
		return
	}
	if field, remedy := jsonfields.Lost(stored); remedy != "" {
		field = fmt.Sprintf("%T%s", stored, field)
		advice.LostValue.WarnOnce(ctx, code+" "+field).Str("code", code).Str("field", field).Str("remedy", remedy).
			Msg("a value of a saga's step does not survive JSON, so Compensate will not get it")
	}
}

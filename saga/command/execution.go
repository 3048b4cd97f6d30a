package command

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/obs/spans"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// ErrFenced is the cause with which a handler's context ends when an operator or another
// executor has taken over the command. The handler's result is dropped.
var ErrFenced = errors.New("command: the claim on the command was lost")

// An execution is one run of a handler for a claimed command.
type execution struct {
	runner   *consumerRunner
	msg      jetstream.Msg
	cmd      Command // the command when it was claimed; Epoch identifies the claim
	revision uint64
	log      zerolog.Logger
	fence    func() // cancels the handler; safe to call at any time, from any goroutine
	failure  *invoke.Failure
}

func newExecution(ctx context.Context, s *consumerRunner, msg jetstream.Msg, cmd Command, revision uint64) *execution {
	event := cmd.event()
	return &execution{
		runner: s, msg: msg, cmd: cmd, revision: revision,
		log: s.log.With().Ctx(event.TraceContext(ctx)).Str("command_id", cmd.ID).Str("type", cmd.Type).Str("trace_id", cmd.TraceID).Logger(),
	}
}

// run calls the handler, renews the lease while it runs, and stores the result. It reports whether the caller may free
// the concurrency slot. If too many handlers were abandoned, the next ones keep their slots until they return.
func (e *execution) run(handling context.Context) (slot bool) {
	x := e.runner.executor
	handler, meters, _ := e.runner.handler(e.cmd.Type)
	ctx, cancel := context.WithCancelCause(handling)
	defer cancel(nil)
	e.fence = func() { cancel(ErrFenced) }
	x.mu.Lock()
	x.executions[e.cmd.ID] = e
	x.mu.Unlock()
	defer func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.executions[e.cmd.ID] == e {
			delete(x.executions, e.cmd.ID)
		}
	}()

	began := time.Now()
	meters.running.Inc()
	done := make(chan struct{})
	finish := sync.OnceFunc(func() { // finish runs whether the handler returns, panics or exits its goroutine
		meters.running.Dec()
		meters.duration.Observe(time.Since(began).Seconds())
		close(done)
	})
	claimed := e.cmd // a copy, because lease renewals change e.cmd
	go func() {
		defer finish()
		e.call(ctx, handler, claimed)
	}()
	if !e.await(handling, ctx, done) {
		return e.abandon(handling, meters, began, done)
	}
	reachFaultPoint("handled")
	e.settle(handling, meters, e.failure, time.Since(began))
	return true
}

func (e *execution) call(ctx context.Context, handler Handler, cmd Command) {
	event := cmd.event()
	origin := lineage.Origin{ID: cmd.ID, AggregateID: cmd.AggregateID, Time: cmd.CreatedAt}
	if cmd.NotBefore.After(origin.Time) {
		origin.Time = cmd.NotBefore
	}
	ctx = event.TraceContext(lineage.Handling(ctx, lineage.Cause{ID: cmd.ID}, origin))
	ctx = travel.Only(ctx, maps.Clone(cmd.Headers))
	if tracer := e.runner.executor.m.Tracer(); tracer != nil {
		options := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(
			semconv.MessagingSystemKey.String("nats"), semconv.MessagingDestinationName(cmd.Consumer), semconv.MessagingMessageID(cmd.ID),
			semconv.MessagingOperationName("execute"), semconv.MessagingOperationTypeProcess,
			attribute.String("jetmesh.command_id", cmd.ID), attribute.String("jetmesh.consumer", cmd.Consumer),
			attribute.String("jetmesh.command_type", cmd.Type), attribute.String("jetmesh.trace_id", cmd.TraceID), attribute.Int("jetmesh.attempt", cmd.lastAttempt()+1))}
		writer, _ := event.SpanContext()
		var span trace.Span
		ctx, span = spans.Origin{Writer: writer, TraceID: cmd.TraceID, ID: cmd.ID}.Start(ctx, tracer, "execute "+cmd.Consumer, options...)
		defer func() {
			invoke.RecordFailure(span, e.failure)
			span.End()
		}()
	}
	invoke.Try(ctx, e.runner.executor.cfg.Timeout, &e.failure, func(ctx context.Context) error {
		err := handler.fn(ctx, Delivery[[]byte]{Command: cmd, Data: cmd.Payload, Attempt: cmd.lastAttempt() + 1})
		lineage.Returned(ctx, err)
		return err
	})
}

// await extends the message's ack deadline and renews the lease until the handler returns. It returns false if the
// handler ignores its timeout or cancellation; the handler's goroutine then keeps running.
func (e *execution) await(handling, ctx context.Context, done <-chan struct{}) bool {
	cfg := &e.runner.executor.cfg
	timeout := time.NewTimer(cfg.Timeout + abandonAfter)
	defer timeout.Stop()
	beat := time.NewTicker(min(cfg.AckWait, e.runner.executor.lifetimes.claim) / 3)
	defer beat.Stop()
	ended, fenced := handling.Done(), ctx.Done()
	for {
		select {
		case <-done:
			return true
		case <-timeout.C:
			return false
		case <-ended: // after shutdown or a lost claim, the handler gets a grace period to return
			ended, fenced = nil, nil
			timeout.Reset(abandonAfter)
		case <-fenced:
			ended, fenced = nil, nil
			timeout.Reset(abandonAfter)
		case <-beat.C:
			e.runner.logAckError(e.msg.InProgress())
			if context.Cause(ctx) == nil && now(e.runner.executor.m).After(e.cmd.LeaseUntil.Add(-e.runner.executor.lifetimes.claim*2/3)) {
				e.extend(handling)
			}
		}
	}
}

// extend renews the lease. If the claim was lost, it cancels the handler.
func (e *execution) extend(ctx context.Context) {
	next := e.cmd
	next.LeaseUntil = now(e.runner.executor.m).Add(e.runner.executor.lifetimes.claim)
	revision, err := e.runner.executor.store.put(ctx, next, e.revision)
	switch {
	case err == nil:
		e.cmd.LeaseUntil = next.LeaseUntil
		e.revision = revision
	case errors.Is(err, ErrConflict):
		if held, err := e.refresh(ctx); err == nil && !held {
			e.fence()
		}
	default:
		bus.LogFault(e.log, err).Msg("the lease of a command cannot be extended, trying again")
	}
}

// refresh rereads the command after a write conflict, and reports whether the claim still holds. If it does, the
// conflict came from a lease renewal whose reply was lost, or from a bridge or keeper that added an outbox.
func (e *execution) refresh(ctx context.Context) (held bool, err error) {
	cmd, revision, err := e.runner.executor.store.get(ctx, e.cmd.ID)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	held = cmd.Status == StatusRunning && cmd.Epoch == e.cmd.Epoch &&
		cmd.LockedBy == e.cmd.LockedBy && cmd.LockedAt.Equal(e.cmd.LockedAt)
	if held { // epochs restart when the bucket is recreated
		e.cmd.LeaseUntil = cmd.LeaseUntil
		e.cmd.Outboxes = cmd.Outboxes
		e.revision = revision
	}
	return held, nil
}

// settle stores the handler's result, and then acks or naks the message that woke the executor.
func (e *execution) settle(handling context.Context, meters *typeMeters, f *invoke.Failure, took time.Duration) {
	x := e.runner.executor
	if handling.Err() != nil && f != nil {
		e.release(handling)
		meters.countInterrupted()
		return
	}
	write := uuid.NewString()
	for b := retry.Start(50*time.Millisecond, 2*time.Second); ; {
		next := e.cmd.withResult(f, took, now(x.m), x.cfg.Backoff, x.lifetimes.retention)
		storing, cancel := context.WithTimeout(context.WithoutCancel(handling), 3*writeTimeout)
		_, err := x.store.write(storing, write, next, e.revision)
		held := false
		if errors.Is(err, ErrConflict) {
			if held, err = e.refresh(storing); err == nil && !held {
				err = ErrConflict
			}
		}
		cancel()
		if err == nil && held {
			continue
		}
		if err == nil {
			reachFaultPoint("settled")
			meters.count(&next)
			if f != nil {
				e.logFailure(&next)
			}
			e.runner.ackOrDelay(e.msg, &next)
			return
		}
		if errors.Is(err, ErrConflict) {
			meters.countInterrupted()
			e.log.Warn().Bool("succeeded", f == nil).Msg("command handler finished after losing its claim; its result is dropped")
			e.runner.logAckError(e.msg.NakWithDelay(time.Second)) // the command may have to run again
			return
		}
		if handling.Err() != nil || x.m.Conn().IsClosed() {
			e.log.Warn().Err(err).Msg("cannot store the command's result; the command runs again when its lease expires")
			meters.countInterrupted()
			return
		}
		if b.Pause >= time.Second {
			bus.LogFault(e.log, err).Msg("cannot store the command's result, retrying")
		}
		b.Wait(handling)
		if handling.Err() == nil {
			e.runner.logAckError(e.msg.InProgress())
		}
	}
}

// release makes the command pending again after its handler was cancelled at shutdown.
func (e *execution) release(handling context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(handling), writeTimeout)
	defer cancel()
	put := func() error {
		_, err := e.runner.executor.store.put(ctx, e.cmd.released(now(e.runner.executor.m)), e.revision)
		return err
	}
	err := put()
	if errors.Is(err, ErrConflict) {
		if held, _ := e.refresh(ctx); held { // after an error, the lease expires
			err = put()
		}
	}
	if err != nil && !errors.Is(err, ErrConflict) {
		e.log.Warn().Err(err).Msg("cannot release the command; it runs again when its lease expires")
	}
	e.runner.logAckError(e.msg.Nak())
}

// abandon records a timeout for a handler that does not return, and reports whether its slot is free. Up to Concurrency
// abandoned handlers may run without a slot; any further ones keep theirs.
func (e *execution) abandon(handling context.Context, meters *typeMeters, began time.Time, done <-chan struct{}) (slot bool) {
	e.log.Error().Msg("command handler ignores its context and was abandoned; its goroutine still runs")
	s := e.runner
	s.mu.Lock()
	free := s.abandoned < cap(s.slots)
	s.abandoned++
	s.mu.Unlock()
	go func() {
		<-done
		s.mu.Lock()
		s.abandoned--
		s.mu.Unlock()
		if !free {
			<-s.slots
		}
	}()
	f := invoke.Failed(mesh.CodeTimeout, "handler did not return within its Timeout of %s and ignores its context", s.executor.cfg.Timeout)
	e.settle(handling, meters, f, time.Since(began))
	return free
}

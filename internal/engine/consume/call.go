package consume

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
)

// This file has the second phase of a delivery: the call of its handler, and the watch over that call.

// call runs the handler and stores its result in d.failure.
func (d *delivery) call(handlers context.Context) {
	now := d.r.bus.Now()
	d.spared = d.withinRetryFor(now)
	if f := d.r.pool.tooLarge(&d.event); f != nil {
		d.failure = f
		return
	}
	h, ok := d.sub.Handler(&d.event)
	if !ok {
		d.failure = d.r.pool.unhandled(handlers, d.sub, &d.event)
		return
	}
	if r := d.record; r != nil && len(r.Attempts) > 0 && r.Attempts[len(r.Attempts)-1].ErrorCode == invoke.CodeCommittedEarly {
		handlers = handlerdb.AfterEarlyCommit(handlers)
	}
	if d.overridesClash() && d.ownKeyHasClashed() {
		handlers = handlerdb.DespiteNote(handlers)
	}
	d.runSuffix = d.suffix()
	handlers, h = d.withFunction(handlers, h, now)
	last := d.lastAttempt(now) // once there is a deadline, abandon may change the record
	running, cancel := context.WithCancelCause(handlers)
	defer cancel(nil)
	d.cancel = cancel
	d.startedAt = time.Now()
	d.deadline.Store(int64(time.Since(d.r.began) + d.sub.Timeout + abandonAfter))
	if d.permit != nil {
		d.r.limiter.Use(d.permit)
	}
	if d.sub.Batches == nil || d.lastCall != nil {
		d.noteStart()
	}
	// A flow repeats a request in a new event, but under the same key.
	cause := lineage.Cause{ID: d.event.ID, Action: cmp.Or(d.flowKey(), action.ID(d.shown()))}
	ctx := d.connection.attach(d.startSpan(d.event.TraceContext(d.withSuffix(lineage.Handling(running, cause, d)))))
	defer d.finishRun()
	call := &d.firstCall
	if call.Event != nil { // a goroutine of the earlier run may still use it
		call = new(Call)
	}
	*call = Call{
		Event: d.shown(), Subscription: d.sub.Name, Attempt: d.attempt, MaxAttempts: last, Redelivered: d.mayHaveRun(),
		clock: d.r.pool.bus, log: &d.r.log, note: &d.note, stopping: d.r.stopping, publishedAt: d.publishedAt(), held: d,
	}
	invoke.Try(ctx, d.sub.Timeout, &d.failure, func(ctx context.Context) error {
		err := h(ctx, call)
		lineage.Returned(ctx, err)
		if earlier := d.repeat.Swap(nil); earlier != nil && err == nil {
			return d.checkRepeat(ctx, earlier)
		}
		if action.IsTaken(err) && d.mayHaveLostID(ctx) {
			return followUpClash{err}
		}
		return err
	})
	if d.failure == nil {
		d.doubtSuccess(handlers)
	}
}

// tooLarge returns a permanent failure if e is a stand-in for an event whose payload was too large to cross a leaf
// node's link. It returns nil for any other event.
func (pool *Pool) tooLarge(e *mesh.Event) *invoke.Failure {
	if e.ContentType != cloudevent.WithheldContentType {
		return nil
	}
	f := invoke.Failed(mesh.CodeTooLarge, "the event does not fit the max_payload of leaf node %s, %d bytes: raise it to one and a half times the hub's, and replay the event",
		pool.bus.Conn.ConnectedServerName(), pool.bus.Conn.MaxPayload())
	f.Permanent = true
	return f
}

// noteStart records that the delivery's handler is about to run. A fair process counts a message as handled from then
// on, so that it fills its slots quickly even if the handlers are slow.
func (d *delivery) noteStart() {
	if d.sub.FairBy == "" {
		return
	}
	s := &d.r.slots
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.counted {
		return
	}
	d.counted = true
	s.started++
	s.prefetch.handled++
	if d.share.isUnstarted {
		d.share.isUnstarted = false
		s.shares.unstarted--
		s.startLocked(d.share.handlers)
	}
	if s.hasRoomLocked() {
		s.signalFreed()
	}
}

// startSpan begins the span "process <consumer>" for a handler's run. On every delivery of the event, the span is a
// child of the span that wrote the event, and also links to it. Its attributes follow OpenTelemetry's messaging
// conventions, and never include the event's content.
func (d *delivery) startSpan(ctx context.Context) context.Context {
	tracer := d.r.bus.Tracer()
	if tracer == nil {
		return ctx
	}
	ctx, d.span = d.r.pool.openSpan(ctx, tracer, &d.event, d.sub.Name, d.attempt, d.meta.NumDelivered > 1)
	return ctx
}

// finishRun records the handler's duration and ends its span, even if the handler was abandoned.
func (d *delivery) finishRun() {
	d.meterRun()
	if d.span != nil {
		invoke.RecordFailure(d.span, d.failure)
		d.span.End()
	}
}

// meterRun records how long the handler ran.
func (d *delivery) meterRun() {
	took := time.Since(d.startedAt)
	d.r.load.noteRun(took, d.failure == nil)
	if d.failure == nil || isPostponed(d.failure) {
		d.r.noteWorking()
	}
	if rm := d.r.meters.route(&d.event); rm.duration != nil {
		rm.duration.Observe(took.Seconds())
	}
}

// doubtSuccess deals with a handler that returns nil after its context has ended, and so may have stopped early. After a
// timeout that still counts, because a handler that is always a little slow would otherwise exhaust its events.
func (d *delivery) doubtSuccess(handlers context.Context) {
	if handlers.Err() != nil {
		d.failure = invoke.Failed(mesh.CodeError, "the handler was cancelled")
		return
	}
	if time.Since(d.startedAt) >= d.sub.Timeout && len(d.sub.Databases) == 0 {
		d.r.lateSuccesses.Do(func() {
			advice.LateSuccess.Warn(&d.r.log).Str("event_id", d.event.ID).Msg("handler returned nil after its Timeout, so the event counts as handled: if it stopped early, return ctx.Err()")
		})
	}
}

// leaveSplitBatch reports whether the event's batch was split, so that the event must run again in one of the halves.
// If so, it releases the connection, the permit and the recorded start. The next run is then admitted anew: it respects
// limits and pauses, and has its own Timeout. If the handlers were cancelled, leaveSplitBatch returns false, and the
// message is nak'd as after any cancelled handler.
func (d *delivery) leaveSplitBatch(handlers context.Context) bool {
	if d.seat == nil || d.seat.Half() == nil || handlers.Err() != nil {
		return false
	}
	d.mu.Lock()
	abandoned := d.settling
	if !abandoned {
		d.deadline.Store(0)
		d.half = d.seat.Half()
		d.seat = nil
		d.failure = nil
		d.note = ""
	}
	d.mu.Unlock()
	if abandoned {
		return false
	}
	d.connection.release()
	d.releasePermit()
	d.amendRecord(handlers, d.recordWithoutStart(d.r.bus.Now()))
	return true
}

// Origin implements [lineage.Handled].
func (d *delivery) Origin() lineage.Origin {
	e := d.shown()
	stored := cmp.Or(e.LoggedAt, d.meta.Timestamp)
	return lineage.Origin{ID: d.originID(), AggregateID: e.AggregateID, Time: e.Time, Age: d.r.pool.bus.Now().Sub(stored)}
}

// Header serves [lineage.Header].
func (d *delivery) Header(name string) string {
	if suffix := d.ownSuffix.Load(); suffix != nil && name == action.Header {
		return *suffix
	}
	return d.event.Headers[name]
}

// maxContentAge is how long a message in memory is trusted not to have been erased.
const maxContentAge = 2 * time.Second

// MaySend implements [HeldEvent].
func (d *delivery) MaySend(ctx context.Context) bool {
	if d.mayBeErased(ctx) || d.mayBeSuperseded(ctx) || d.r.gate.closed(ctx) {
		return false
	}
	select {
	case <-d.r.stopping:
		return false
	default:
		return true
	}
}

// mayBeErased reports whether the stream has deleted the message, or does not answer. A message that was lost with its
// stream is not erased, and this process may hold its last copy.
func (d *delivery) mayBeErased(ctx context.Context) bool {
	if time.Since(d.readAt) < maxContentAge {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	err := d.r.events.Use(ctx, func(s jetstream.Stream) error {
		_, err := streamread.Head(ctx, s, d.meta.Sequence.Stream)
		return err
	})
	if err == nil {
		return false
	}
	stream, err := d.r.bus.Events(ctx)
	if err != nil {
		return !errors.Is(err, jetstream.ErrStreamNotFound)
	}
	return stream.CachedInfo().Created.Equal(d.streamCreated)
}

// mayBeSuperseded reports whether an operator has replayed, skipped or marked the event since its message was sent.
func (d *delivery) mayBeSuperseded(ctx context.Context) bool {
	if !d.r.pool.decided.MayHave(d.sub.Name, d.event.ID) {
		return false
	}
	rec, _, err := d.r.ledger.Record(ctx, d.sub.Name, d.event.ID)
	return err != nil || rec != nil && rec.Generation > d.event.Generation
}

// reportWorking tells the outbox which process is working on the event, once the handler has run for
// reportWorkingAfter.
func (d *delivery) reportWorking(now time.Time) {
	limit := d.deadline.Load()
	if d.reportedWorking || limit == 0 || now.Sub(d.runBegan(limit)) < reportWorkingAfter {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	// A changed deadline means that the batch was split. The event's next run may be writing d's fields.
	if d.settling || d.event.Source == "" || d.deadline.Load() != limit {
		return
	}
	o := wire.Outcome{EventID: d.event.ID, Code: "working", Postponed: true, Working: &wire.WorkingOn{Generation: d.event.Generation, Attempt: d.attempt}, StartedAt: d.startedAt}
	if d.r.pool.outcomes.tryAdd(settlement{source: d.event.Source, outcome: o}) { // otherwise the next tick tries again
		d.reportedWorking = true
	}
}

// currentRun describes the handler's run, unless that has ended or was abandoned.
func (d *delivery) currentRun() (_ roster.Run, found bool) {
	limit := d.deadline.Load()
	if limit == 0 {
		return roster.Run{}, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.settling || d.deadline.Load() != limit { // see reportWorking
		return roster.Run{}, false
	}
	return d.runSince(d.runBegan(limit)), true
}

// runBegan returns the start of the run that has this deadline.
func (d *delivery) runBegan(deadline int64) time.Time {
	return d.r.began.Add(time.Duration(deadline) - d.sub.Timeout - abandonAfter)
}

func (d *delivery) runSince(began time.Time) roster.Run {
	return roster.Run{
		Subscription: d.sub.Name, EventID: d.event.ID, EventType: d.event.Type, Attempt: d.attempt, Since: began,
		Tenant: d.share.tenant.name, Fair: d.sub.FairBy != "", CanCancel: d.sub.canCancel(),
		AggregateType: d.event.AggregateType, AggregateID: d.event.AggregateID,
	}
}

// abandon settles a delivery as timed out when its handler does not return. A goroutine cannot be stopped, so the
// handler keeps running. Up to Concurrency abandoned handlers give up their slots; any further ones keep theirs.
func (d *delivery) abandon(handlers context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.settling || d.deadline.Load() == 0 {
		return
	}
	d.settling = true
	d.r.hung.add(d)
	if d.seat != nil {
		d.seat.Abandon()
	}
	d.r.slots.noteResult(d, true)
	d.abandoned.Store(true)
	d.sub.reviewShares()
	if d.r.slots.abandonSlot(handlers, d) {
		d.slotState = abandonedHandler
	}
	d.r.log.Error().Str("event_id", d.event.ID).Str("type", d.event.Type).
		Msg("handler ignores its context and was abandoned; its goroutine still runs")
	go func() {
		defer d.r.running.Done()
		d.settle(handlers, invoke.Failed(mesh.CodeTimeout, "handler did not return within its Timeout of %s and ignores its context", d.sub.Timeout))
	}()
}

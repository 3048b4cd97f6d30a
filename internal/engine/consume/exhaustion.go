package consume

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/bounds"
	"jetmesh/mesh"
)

// This file runs the function of mesh.OnExhausted and outbox.OnExhausted.
//
// # Protocol
//
// The function is the event's last attempt. Until it has ended, the record and the row say that the event is retried. So
// whatever keeps a retry from being lost keeps the function from being lost, and an ordered event keeps its place.
//
//	handler's last failure ─▶ record: due ─▶ outcome ─▶ nak ─▶ record: start ─▶ function
//	                              ▲                                                │
//	                              ├───── error or crash: alert, and back off ──────┤
//	  exhausted ◀── time is over ─┘                                                │
//	  exhausted ◀───────────────────────────── nil ────────────────────────────────┤
//	  handled   ◀─────────────── mesh.Handled, or the event has a note ────────────┘
//
//  1. The failure that would exhaust the event makes the function due in the record's generation.
//  2. A delivery that finds it due records a start, and calls it in the handler's place. Two starts without an outcome
//     are a crash.
//  3. The result goes to the record, and then to the dead letter and the row, as a handler's does.
//
// NATS may lose the record. The handler then gets the event again. So Postgres alone keeps a transactional function and its
// handler apart:
//
//  4. Both first insert the event's inbox note, and so wait for each other. If the note exists, neither is called.
//  5. Both then look for the event's fence. If there is one, neither is called, and the event is exhausted.
//     The fence of another action under the same key makes it a clash.
//  6. Before the function commits, it turns its note into the fence. After mesh.Handled the note stays a note.
//  7. A run removes a fence that is older than an operator's replay. The record remembers that replay, because repairs and
//     refills raise the generation too.
//
// # Cases
//
//   - A kill before 1 repeats the handler's last attempt. A kill in 2 rolls the function back.
//   - After a kill between the commit and 3, the next run finds the fence or the note, and only does 3.
//   - An abandoned handler holds the note. The function waits, fails at its Timeout, and is retried. If the handler commits,
//     the event is handled. A handler that asks for the note after the function has committed finds the fence.
//   - NATS is lost before 3: the row sends the event again. The handler finds the fence, or has one more attempt.
//   - NATS is lost after a replay: the fence holds, and the operator must replay again.
//   - An operator's decision raises the generation, so the function is no longer due.
//   - A restore of the handler's database takes the fence away together with the function's changes. The repair sends the
//     event in a new generation, in which the function is due again.

const (
	minFunctionRetryFor    = time.Hour // the function is retried for RetryFor, and at least this long
	loggedFunctionFailures = 20        // of those that wait in the row
	functionCrashStarts    = 2         // one unfinished start may be an ordinary kill, even after the commit
)

// function returns the OnExhausted of the event's handler, or nil.
func (a *facts) function() Handler {
	if a.sub.OnExhausted == nil {
		return nil
	}
	return a.sub.OnExhausted[a.sub.route(&a.event)]
}

// functionIsDue reports whether the delivery runs the function instead of the handler.
func (a *facts) functionIsDue() bool {
	return a.record != nil && a.record.Generation == a.event.Generation && ledger.FunctionIsDue(a.record)
}

// carryFunctionOver makes the function due in the generation in which a repair has sent its event again. The start of its
// run stores that. A refill asks for the handler.
func (a *facts) carryFunctionOver(now time.Time) {
	if a.record == nil || a.record.Generation >= a.event.Generation || a.function() == nil || a.isRefill() {
		return
	}
	ran := ledger.FunctionRan(a.record)
	if !ran && !ledger.FunctionIsDue(a.record) {
		return
	}
	rec := a.currentRecord(now)
	if ran {
		rec.OnExhausted = meshtype.Exhaustion{State: meshtype.ExhaustionDue, Code: rec.ErrorCode, Message: rec.ErrorMessage, Replay: rec.OnExhausted.Replay}
	}
	rec.OnExhausted.Generation = rec.Generation
	rec.Exhausted = false
	rec.WaitsInOutbox = false
	rec.NextRetryAt = rec.UpdatedAt
	a.record = rec
	a.carriesFunction = true
}

// rememberReplay notes an operator's replay in a copy of the record, since the next result replaces the record's status.
func (a *facts) rememberReplay(rec *meshtype.Record) {
	rec.ClashReplayed = a.overridesClash()
	if isOperatorsReplay(rec) && rec.Generation > rec.OnExhausted.Replay.Generation && a.function() != nil {
		rec.OnExhausted.Replay = meshtype.Replay{Generation: rec.Generation, At: rec.UpdatedAt}
	}
}

func isOperatorsReplay(rec *meshtype.Record) bool {
	return rec.Status == meshtype.RecordReplaying && rec.DecidedBy != ledger.ByRelay
}

// withFunction returns what a run calls if its handler has a function, and the context for that.
func (a *facts) withFunction(ctx context.Context, handler Handler, now time.Time) (context.Context, Handler) {
	fn := a.function()
	if a.functionIsDue() {
		due := a.record.OnExhausted
		a.lastCall = &invoke.LastCall{Cause: &invoke.CodedError{Code: due.Code, Text: due.Message}}
		ctx = invoke.WithLastCall(ctx, a.lastCall)
		handler = fn
		if fn == nil {
			return ctx, a.missFunction
		}
	}
	if fn == nil || a.sub.database(&a.event) == nil {
		return ctx, handler
	}
	fence := &handlerdb.Fence{Generation: a.event.Generation}
	if a.record != nil {
		if replay := a.currentRecord(now).OnExhausted.Replay; replay.Generation > 0 {
			fence.ReplayedIn = replay.Generation
			fence.ReplayedAt = time.Now().Add(replay.At.Sub(now))
		}
	}
	return handlerdb.WithFence(ctx, fence), handler
}

// CheckFence implements [handlerdb.Recall].
func (w *connectionWait) CheckFence(ctx context.Context, earlier handlerdb.Repeat) error {
	return w.d.checkRepeat(ctx, &earlier)
}

// missFunction stands in for a function that only other processes have, as during a deploy.
func (a *facts) missFunction(context.Context, *Call) error {
	return fmt.Errorf("process %s has no OnExhausted for this event", a.instance)
}

// makeFunctionDue plans the function's run, if the handler's failure f has exhausted rec.
func (a *facts) makeFunctionDue(rec *meshtype.Record, f *invoke.Failure) {
	rec.OnExhausted = meshtype.Exhaustion{Replay: rec.OnExhausted.Replay}
	if !rec.Exhausted || a.function() == nil {
		return
	}
	switch f.Code {
	case action.CodeClash, invoke.CodeCommittedEarly, invoke.CodeExhaustedBefore, mesh.CodeTooLarge:
		return
	}
	rec.OnExhausted = meshtype.Exhaustion{
		State: meshtype.ExhaustionDue, Generation: rec.Generation, Code: rec.ErrorCode, Message: rec.ErrorMessage, Replay: rec.OnExhausted.Replay,
	}
	rec.Exhausted = false
	rec.NextRetryAt = rec.UpdatedAt
	rec.WaitsInOutbox = false
}

// startsAsSuspect reports whether the function's latest run has crashed, and may do so again.
func (a *facts) startsAsSuspect() bool { return a.functionIsDue() && a.record.OnExhausted.Crashed }

func functionCrash() *invoke.Failure {
	return invoke.Failed(mesh.CodeCrashLoop, "it was started and never finished: it may kill its process")
}

// countsAsRun reports whether the function's result is final or a failure. A wait of its own or for a hung handler is a
// failure, because it must not delay the alert.
func (a *facts) countsAsRun(f *invoke.Failure, took time.Duration) bool {
	return f == nil || !f.Postponed || isPostponed(f) || f.NotCalled && took >= a.sub.Timeout
}

// afterFunctionConflict is [facts.afterConflict] for a run of the function.
func (a *facts) afterFunctionConflict(res result) plan {
	if a.functionIsDue() && (res.failure == nil || ledger.LastAttempt(a.record) < a.attempt) {
		attempt := max(a.attempt, ledger.LastAttempt(a.record)+1)
		return plan{attempt: attempt, store: a.recordAfterFunction(res, attempt)}
	}
	p := a.byRecord(res.now)
	p.counts = attemptUncounted
	p.answer = cmp.Or(p.answer, nak)
	return p
}

// recordAfterFunction returns the failure record as it is after this run of the function.
func (a *facts) recordAfterFunction(res result, attempt int) *meshtype.Record {
	f, rec := res.failure, a.currentRecord(res.now)
	due := &rec.OnExhausted
	run := mesh.Attempt{Number: attempt, Generation: rec.Generation, Instance: a.instance, StartedAt: a.startedAt, Duration: res.took}
	if f == nil {
		run.ErrorMessage = bounds.Clip(cmp.Or(a.lastCall.Note, a.note), bounds.MaxErrorText)
	}
	switch {
	case f == nil && a.lastCall.Handled:
		ledger.Conclude(rec, run, nil, a.sub.Backoff)
		due.State = meshtype.ExhaustionDealtWith
	case f == nil:
		run.ErrorCode = invoke.CodeOnExhaustedRan
		ledger.ConcludeFunction(rec, run, due.Code, due.Message, time.Time{})
		due.State = meshtype.ExhaustionRan
	default:
		a.countFunctionFailure(rec, run, f)
	}
	if due.State != meshtype.ExhaustionDue {
		due.Message = ""
	}
	rec.WaitsInOutbox = a.shouldWaitInRow(rec)
	return rec
}

// countFunctionFailure adds a failed run to rec, and plans the next one if there is time left.
func (a *facts) countFunctionFailure(rec *meshtype.Record, run mesh.Attempt, f *invoke.Failure) {
	due := &rec.OnExhausted
	due.Since = cmp.Or(due.Since, rec.UpdatedAt)
	due.Failures++
	due.Crashed = f.Code == mesh.CodeCrashLoop
	rec.RetryCount++
	rec.RetriesBefore++ // after a replay, the handler has the attempts that it has left

	run.ErrorCode = invoke.CodeOnExhaustedFailed
	run.ErrorMessage = bounds.Clip(f.Text, bounds.MaxErrorText)
	if clash := a.clash.Load(); clash != nil {
		rec.ClashesWith = clash.earlier
	}
	if f.Code == action.CodeClash || f.Code == invoke.CodeCommittedEarly {
		run.ErrorCode = f.Code // a replay looks for it
	}

	over := rec.UpdatedAt.Sub(due.Since) >= max(a.sub.RetryFor, minFunctionRetryFor)
	if a.function() == nil {
		due.MissingSince = cmp.Or(due.MissingSince, rec.UpdatedAt)
		over = rec.UpdatedAt.Sub(due.MissingSince) >= a.sub.AwaitHandler
	} else {
		due.MissingSince = time.Time{}
	}
	var next time.Time
	switch {
	case f.Permanent || over:
		due.State = meshtype.ExhaustionGivenUp
	case f.Delay >= 0:
		next = rec.UpdatedAt.Add(f.Delay)
	default:
		next = rec.UpdatedAt.Add(a.sub.Backoff.Delay(due.Failures))
	}
	both := fmt.Sprintf("OnExhausted failed: %s; the handler had failed with %s: %s", summary(f.Text), due.Code, summary(due.Message))
	ledger.ConcludeFunction(rec, run, run.ErrorCode, both, next)
	if a.event.Source != "" {
		rec.Attempts = rec.Attempts[max(len(rec.Attempts)-attemptsKeptInOutage-1, 0):]
	}
}

// summary shortens an error's text, so that two fit into one. The attempts keep the stacks of panics.
func summary(text string) string {
	text, _, _ = strings.Cut(text, "\ngoroutine ")
	return bounds.Clip(text, bounds.MaxErrorText*2/5)
}

// describeFunctionRun lets the delivery log have the run's own result, while the row gets the event's error. See
// [wire.Outcome.InEarlier].
func describeFunctionRun(o *wire.Outcome, rec *meshtype.Record) {
	due := &rec.OnExhausted
	switch {
	case due.State == "" || due.Generation != rec.Generation || o.Succeeded():
	case due.State == meshtype.ExhaustionDue && due.Failures == 0: // the last attempt is the handler's
	case o.Counted && due.Failures > loggedFunctionFailures:
		o.Earlier = nil
	default:
		o.Earlier = wire.EarlierFailures(rec.Attempts)
	}
}

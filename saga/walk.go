package saga

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/retry"
)

// A compensator compensates a saga's steps in reverse order. Both the executor's immediate rollback and the relay use
// it.
type compensator struct {
	log         sagaLog
	actions     serviceActions
	logger      zerolog.Logger
	lease       time.Duration
	metrics     metrics
	retry       bool // retry each step according to Action.Retry; if false, try once
	takenOver   bool // another version of the program may have stored the steps
	uncalledSeq int  // number of a step that may be logged although its call was never made; 0 if unknown
	exhausted   bool // the last allowed pass was interrupted: try only the steps that it did not reach
}

// walk tries every step that needs compensation. failed holds the errors of the compensations. err is an error of the
// saga log, such as ErrFenced, after which the caller must stop working on the saga.
func (w *compensator) walk(ctx context.Context, ref sagaRef) (failed []error, err error) {
	ctx, stop := keepLease(ctx, w.log, ref, w.lease)
	defer stop()
	defer func() {
		if err != nil && errors.Is(context.Cause(ctx), ErrFenced) {
			err = ErrFenced // report the takeover, not the cancellation that it caused
		}
	}()
	steps, err := w.log.Steps(ctx, ref)
	if err != nil {
		return nil, err
	}
	interrupted := false // true once the walk has passed the step at which the final pass was interrupted
	for _, s := range slices.Backward(steps) {
		if !needsCompensation(s.State) {
			continue
		}
		if w.exhausted && (s.State == StepCompensating || s.State == StepFailed && !interrupted) {
			interrupted = interrupted || s.State == StepCompensating
			failed = append(failed, &FailedCompensation{Key{ref.ID, s.Seq}, s.Code, errNoPassesLeft})
			continue
		}
		failure, err := w.compensateStep(ctx, ref, s)
		if failure != nil {
			failed = append(failed, &FailedCompensation{Key{ref.ID, s.Seq}, s.Code, failure})
		}
		if err != nil {
			return failed, err
		}
		fault("marked")
	}
	return failed, nil
}

// compensateStep compensates one step and records the result in the saga log.
func (w *compensator) compensateStep(ctx context.Context, ref sagaRef, s loggedStep) (failure, err error) {
	if s.Seq == w.uncalledSeq {
		return nil, w.log.End(ctx, ref, s.Seq, StepNotApplied, "the call was never made")
	}
	failure = errNoHandler
	if act := w.actions.find(s.Code); act != nil {
		if err := w.log.Start(ctx, ref, s.Seq); err != nil {
			return nil, err
		}
		fault("compensate")
		failure = w.compensate(ctx, caller{act, Key{ref.ID, s.Seq}, s.Code, w.metrics, &w.logger}, s)
		fault("compensated")
	}
	state, text := StepCompensated, ""
	if failure != nil {
		state = StepFailed
		text = storedText(failure)
		w.logger.Warn().Str("error", text).Int("step", s.Seq).Str("code", s.Code).Msg("a compensation failed")
	}
	w.metrics.countCompensation(s.Code, state)
	writing, cancel := finalWriteContext(ctx)
	defer cancel()
	if err = w.log.End(writing, ref, s.Seq, state, text); err == nil && failure != nil && !w.inMemory() {
		err = ctx.Err() // the walk was interrupted
	}
	return failure, err
}

func (w *compensator) inMemory() bool {
	_, is := w.log.(*memoryLog)
	return is
}

// finalWriteContext returns ctx, or a 5 s replacement if ctx has already ended, so that a result can still be logged.
func finalWriteContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() == nil {
		return ctx, func() {}
	}
	return context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
}

var errNoPassesLeft = errors.New("no compensation pass is left")

// errNoHandler means that a step's action was removed from the program, or belongs to another program.
var errNoHandler = errors.New("no handler: no action of this code is registered in this process")

func (w *compensator) compensate(ctx context.Context, c caller, s loggedStep) error {
	if w.takenOver {
		if err := c.act.checkStored(s); err != nil {
			return err
		}
	}
	calling := ctx
	if w.inMemory() && ctx.Err() != nil { // no relay will follow, so this is the step's only try
		calling = context.WithoutCancel(ctx)
	}
	for try := 1; ; try++ {
		err := c.compensate(calling, s.Request, s.Result)
		// Do not retry an abandoned call: it is still running, and another try would most likely hang too.
		if err == nil || !w.retry || try >= c.act.retry.Tries || errors.Is(err, ErrGivenUp) {
			return err
		}
		retry.Sleep(ctx, c.act.retry.Pause)
		if ctx.Err() != nil {
			return err
		}
	}
}

package saga

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/retry"
)

// A walker compensates the steps of a saga, in reverse order: in the caller's goroutine, and in the relay.
type walker struct {
	log      sagaLog
	actions  serviceActions
	logger   zerolog.Logger
	lease    time.Duration
	metrics  metrics
	retry    bool // as the action says; else once
	uncalled int  // the step that may be logged although its call was never made; 0 if that is unknown
	spent    bool // the last pass was interrupted: try only the steps that it did not reach
}

// walk tries every step that is to be undone. The failures are those of compensations; the error is one of the log, ErrFenced
// above all, after which nothing more may be done.
func (w *walker) walk(ctx context.Context, ref sagaRef) (failed []error, err error) {
	ctx, stop := keep(ctx, w.log, ref, w.lease)
	defer stop()
	defer func() {
		if err != nil && errors.Is(context.Cause(ctx), ErrFenced) {
			err = ErrFenced // and not that the context ended
		}
	}()
	steps, err := w.log.Steps(ctx, ref)
	if err != nil {
		return nil, err
	}
	interrupted := false // the walk has passed the step at which the last pass ended
	for _, s := range slices.Backward(steps) {
		if !open(s.State) {
			continue
		}
		if w.spent && (s.State == StepCompensating || s.State == StepFailed && !interrupted) {
			interrupted = interrupted || s.State == StepCompensating
			failed = append(failed, &FailedCompensation{Key{ref.ID, s.Seq}, s.Code, errSpent})
			continue
		}
		failure, err := w.step(ctx, ref, s)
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

// step compensates one step, and logs how that ended.
func (w *walker) step(ctx context.Context, ref sagaRef, s loggedStep) (failure, err error) {
	if s.Seq == w.uncalled {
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
		state, text = StepFailed, short(failure.Error())
		w.logger.Warn().Err(failure).Int("step", s.Seq).Str("code", s.Code).Msg("a compensation failed")
	}
	w.metrics.compensated(s.Code, state)
	writing, cancel := lastWrite(ctx)
	defer cancel()
	if err = w.log.End(writing, ref, s.Seq, state, text); err == nil && failure != nil && !w.inMemory() {
		err = ctx.Err() // the walk was cut off
	}
	return failure, err
}

func (w *walker) inMemory() bool {
	_, is := w.log.(*memory)
	return is
}

// lastWrite gives a write to the log a few seconds if ctx has ended already.
func lastWrite(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() == nil {
		return ctx, func() {}
	}
	return context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
}

var errSpent = errors.New("no compensation pass is left")

// errNoHandler: the program that knew the action is no more, or is another one.
var errNoHandler = errors.New("no handler: no action of this code is registered in this process")

func (w *walker) compensate(ctx context.Context, c caller, s loggedStep) error {
	calling := ctx
	if w.inMemory() && ctx.Err() != nil { // no relay will follow, so this is the step's only try
		calling = context.WithoutCancel(ctx)
	}
	for try := 1; ; try++ {
		err := c.compensate(calling, s.Request, s.Result)
		// A call that was given up still runs: another try would most likely hang beside it.
		if err == nil || !w.retry || try >= c.act.retry.Tries || errors.Is(err, ErrGivenUp) {
			return err
		}
		if retry.Sleep(ctx, c.act.retry.Pause); ctx.Err() != nil {
			return err
		}
	}
}

package saga

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/text/errortext"
)

// undo handles a failed saga: it first settles whether the saga committed after all, and if not, compensates its steps.
// It returns the error for Execute's caller.
func (r *run) undo(ctx context.Context, cause error) error {
	if r.x.log == nil && r.inDoubt {
		return fmt.Errorf("saga %s: %w: %w", r.header.ID, ErrOutcomeUnknown, cause)
	}
	if r.loggedSteps == 0 && (r.x.log == nil || errors.Is(cause, ErrInProgress)) {
		return cause
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.x.cfg.RollbackTimeout)
	defer cancel()
	log := r.logger
	decided, err := r.settle(ctx, cause)
	if err != nil {
		defer r.remember(cause, time.Now().Add(rememberFor))
	}
	switch {
	case err != nil && r.inDoubt:
		log.Warn().Err(err).Str("cause", errortext.Of(cause)).Msg("it is not known whether a saga committed; the relay finishes it")
		return fmt.Errorf("saga %s: %w: %w", r.header.ID, ErrOutcomeUnknown, cause)
	case err != nil && r.loggedSteps == 0:
		return cause // no action was called, so there is nothing to undo
	case err != nil:
		return r.compensationError(cause, err)
	case r.isAnothers(decided.Outcome, decided.Epoch):
		return fmt.Errorf("%w (saga %s)", ErrInProgress, r.header.ID)
	case decided.Outcome == OutcomeCommitted && !r.inDoubt:
		return fmt.Errorf("saga %s has committed, but its events may be missing: Save or the Transactor committed a transaction that failed: %w", r.header.ID, cause)
	case decided.Outcome == OutcomeCommitted:
		return nil
	case decided.Outcome == OutcomeDead && r.recordings > 0:
		return fmt.Errorf("saga %s: %w: %w: %w", r.header.ID, ErrOutcomeUnknown, errLogLost, cause)
	case decided.Outcome == OutcomeCompensated, decided.Outcome == "":
		return cause
	case !decided.Ours:
		return r.compensationError(cause, ErrFenced)
	}
	r.aborted = true
	cause = r.explain(cause)
	fault("settled")
	ref := sagaRef{ID: r.header.ID, Epoch: decided.Epoch}
	failed, err := (&compensator{
		log: r.log, actions: r.x.actions, logger: log, lease: r.x.cfg.Lease, metrics: r.x.metrics, retry: true, uncalledSeq: r.loggedSteps + 1,
	}).walk(ctx, ref)
	if err != nil {
		failed = append(failed, err)
	}
	// Close the rollback even after RollbackTimeout, so the relay need not wait for the lease.
	if err == nil || ctx.Err() != nil {
		ctx, cancel := finalWriteContext(ctx)
		defer cancel()
		fault("close")
		closeErr := r.log.Close(ctx, ref, len(failed) == 0)
		if closeErr != nil && !errors.Is(closeErr, ErrFenced) {
			log.Warn().Err(closeErr).Msg("cannot record the end of a saga's rollback; the relay finishes the saga")
		}
		err = closeErr
		fault("closed")
	}
	if errors.Is(err, ErrFenced) && r.hasDurableSteps() {
		r.reportUndoOfRepeat(ctx)
	}
	if err != nil && r.recordings < maxRecordings && r.recordOrRemember(cause, time.Now().Add(rememberFor)) {
		return r.undo(ctx, cause) // the loss came during the rollback
	}
	if len(failed) > 0 {
		return r.compensationError(cause, failed...)
	}
	return cause
}

func (r *run) compensationError(cause error, failed ...error) error {
	return &CompensationError{Saga: r.header.ID, Cause: cause, Failed: failed, Relay: r.x.log != nil}
}

// settle aborts the saga unless it has committed, retrying for up to SettleTimeout. If the business transaction is
// still running, settle blocks on its row lock.
func (r *run) settle(ctx context.Context, cause error) (decided settlement, err error) {
	fault("settle")
	err = r.retryQuery(ctx, func(ctx context.Context) (err error) {
		if _, err := r.recordAgain(ctx, cause); err != nil {
			return err
		}
		if err := r.storeFailure(ctx, cause); err != nil {
			return err
		}
		decided, err = r.log.Settle(ctx, r.header, r.lastCall, storedText(r.explain(cause)))
		if err == nil && decided.Outcome == "" && r.loggedSteps > 0 {
			return errLogLost // just now, so the next try records it
		}
		return err
	})
	return decided, err
}

func storedText(err error) string { return truncateText(errortext.Of(err)) }

// truncateText makes text safe to store: at most maxTextBytes bytes of valid UTF-8, without NUL.
func truncateText(text string) string {
	text = errortext.Storable(text)
	if len(text) > maxTextBytes {
		text = text[:maxTextBytes]
	}
	return strings.ToValidUTF8(text, "")
}

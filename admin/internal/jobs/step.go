package jobs

import (
	"context"

	"jetmesh/admin/internal/problem"
)

// maxStepAttempts limits the attempts at a step that fails for a reason other than an outage. After that, each target
// is tried alone, and refused if it fails again.
const maxStepAttempts = 5

// step processes a batch of targets, and retries the ones that hit an error other than a refusal. It returns the
// remaining targets if the job was cancelled or paused.
func (w *worker) step(ctx context.Context, todo []Target, ended *Chunk) (rest []Target, err error) {
	if w.doc.isErasure() {
		return w.erase(ctx, todo[0], ended)
	}
	tries, attempted := 0, false
	err = w.retryUntilDone(ctx, "work on targets", func() error {
		if attempted && (w.canceled() || w.paused()) {
			rest = todo
			return nil
		}
		stepCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
		defer cancel()
		w.mu.Lock()
		doc := w.doc
		w.mu.Unlock()
		var left []Target
		var fault error
		note := func(targets []Target, errs []error, last bool) {
			for i, err := range errs {
				switch {
				case err == nil:
					ended.Done++
				case isRefusal(err):
					ended.Done++
					ended.refuse(targets[i], doc.refusalOf(err))
				case last && isPermanent(err):
					w.log.Error().Err(err).Str("job", doc.ID).Str("target", RefusedID(targets[i])).Msg("job refused a target that keeps failing")
					ended.Done++
					ended.refuse(targets[i], problem.New(500, problem.CodeInternal, "keeps failing; see the admin server's log"))
				default:
					left = append(left, targets[i])
					fault = err
				}
			}
		}
		if tries < maxStepAttempts {
			note(todo, w.apply(stepCtx, doc, todo), false)
		} else {
			for _, t := range todo {
				note([]Target{t}, w.apply(stepCtx, doc, []Target{t}), true)
			}
		}
		if len(left) < len(todo) {
			w.setFailing(false)
		}
		todo = left
		if fault != nil && isPermanent(fault) {
			tries++
		}
		attempted = true
		return fault
	})
	return rest, err
}

// isPermanent reports whether err has a cause other than an outage, a timeout or a write conflict.
func isPermanent(err error) bool {
	switch problem.Of(err).Code {
	case problem.CodeUnavailable, problem.CodeTimeout, problem.CodeConflict:
		return false
	}
	return true
}

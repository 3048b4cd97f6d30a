package admin

import (
	"context"
)

// jobTries are the attempts at a step whose fault is none of the servers': after them each target is tried alone, and those
// that fail again are refused.
const jobTries = 5

// step works on some targets, and again on those of which a fault has kept the fate from being known. It returns what it has left, since the
// job was cancelled or paused.
func (w *worker) step(ctx context.Context, todo []target, ended *jobChunkDoc) (rest []target, err error) {
	tries, asked := 0, false
	err = w.persist(ctx, "work on targets", func() error {
		if asked && (w.canceled() || w.paused()) {
			rest = todo
			return nil
		}
		doing, cancel := context.WithTimeout(context.WithoutCancel(ctx), jobStepTime)
		defer cancel()
		w.mu.Lock()
		doc := w.doc
		w.mu.Unlock()
		var left []target
		var fault error
		note := func(targets []target, errs []error, last bool) {
			for i, err := range errs {
				switch {
				case err == nil:
					ended.Done++
				case isRefusal(err):
					ended.Done++
					ended.refuse(targets[i], err)
				case last && lasting(err):
					w.log.Error().Err(err).Str("job", doc.ID).Str("target", refusedID(targets[i])).Msg("job refused a target that keeps failing")
					ended.Done++
					ended.refuse(targets[i], problemf(500, codeInternal, "fails again and again; the admin server's log says why"))
				default:
					left, fault = append(left, targets[i]), err
				}
			}
		}
		if tries < jobTries {
			note(todo, w.do(doing, doc, todo), false)
		} else {
			for _, t := range todo {
				note([]target{t}, w.do(doing, doc, []target{t}), true)
			}
		}
		if todo = left; fault != nil && lasting(fault) {
			tries++
		}
		asked = true
		return fault
	})
	return rest, err
}

// lasting tells what waiting does not mend from servers that are away, or busy with others.
func lasting(err error) bool {
	switch problemOf(err).Code {
	case codeUnavailable, codeTimeout, codeConflict:
		return false
	}
	return true
}

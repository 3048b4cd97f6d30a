package jobs

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/admin/internal/problem"
	"jetmesh/mesh"
)

// A StateError means that a job cannot be cancelled, paused or resumed because it has ended.
type StateError struct{ op, id, State string }

func (e *StateError) Error() string {
	return fmt.Sprintf("admin: cannot %s job %s: it has %s", e.op, e.id, e.State)
}

// Cancel ends a job after its current step.
func (j *Runner) Cancel(ctx context.Context, id string) (Job, error) {
	doc, err := j.change(ctx, "cancel", id, func(doc *Job) bool {
		// If no live process runs the job, end it here: its outbox may have no other server that would do so.
		now := j.Bucket.Mesh.Now().UTC()
		held := doc.held(now)
		if doc.Canceled && held {
			return false
		}
		doc.Canceled = true
		doc.Paused = false
		if !held {
			doc.State = StateCanceled
			doc.Interrupted = doc.Interrupted || doc.Holder != ""
			doc.Holder = ""
			doc.FinishedAt = now
		}
		return true
	})
	if err == nil && doc.Finished() {
		err = j.dequeue(ctx, id)
	}
	return doc, err
}

// Pause pauses a job after its current step, or resumes it.
func (j *Runner) Pause(ctx context.Context, id string, paused bool) (Job, error) {
	op := "resume"
	if paused {
		op = "pause"
	}
	doc, err := j.change(ctx, op, id, func(doc *Job) bool {
		changed := doc.Paused != paused && !doc.Canceled
		doc.Paused = doc.Paused != changed
		return changed
	})
	j.wakeUp()
	return doc, err
}

// StartedBy reports whether a token or a person started a job.
func (j *Runner) StartedBy(ctx context.Context, id, ownerID string) (bool, error) {
	doc, _, err := j.Load(ctx, id)
	if errors.Is(err, problem.ErrNotFound) {
		return false, nil
	}
	return doc.TokenID == ownerID, err
}

// change applies fn to an unfinished job and stores it, unless fn returns false.
func (j *Runner) change(ctx context.Context, op, id string, fn func(*Job) bool) (Job, error) {
	for range 20 {
		doc, revision, err := j.Load(ctx, id)
		if err != nil {
			return doc, err
		}
		if doc.Finished() {
			return doc, &StateError{op, id, doc.State}
		}
		if !fn(&doc) {
			return doc, nil
		}
		ttl := unfinishedTTL
		if doc.Finished() {
			ttl = finishedTTL
		}
		doc.UpdatedAt = j.Bucket.Mesh.Now().UTC()
		if _, err := j.Put(ctx, Key(id), doc, revision, ttl); !errors.Is(err, mesh.ErrConflict) {
			return doc, err
		}
	}
	return Job{}, fmt.Errorf("admin: %s job: %w", op, mesh.ErrConflict)
}

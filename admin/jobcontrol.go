package admin

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine/upkeep"
	"jetmesh/mesh"
)

// A jobStateError refuses to cancel or pause a job that has ended.
type jobStateError struct{ op, id, state string }

func (e *jobStateError) Error() string {
	return fmt.Sprintf("admin: cannot %s job %s: it has %s", e.op, e.id, e.state)
}

// cancel ends a job after its current step.
func (j *jobRunner) cancel(ctx context.Context, id string) (job, error) {
	doc, err := j.change(ctx, "cancel", id, func(doc *job) bool {
		// If the holder has died, the job's outbox may have no other server that would end the job.
		now := j.bucket.Mesh.Now().UTC()
		held := doc.Holder != "" && now.Sub(doc.UpdatedAt) < upkeep.JobStalledAfter
		if doc.Canceled && held {
			return false
		}
		if doc.Canceled, doc.Paused = true, false; !held {
			doc.State, doc.Holder, doc.FinishedAt = stateCanceled, "", now
		}
		return true
	})
	if err == nil && doc.finished() {
		err = j.dequeue(ctx, id)
	}
	return doc, err
}

// pause pauses a job after its current step, or resumes it.
func (j *jobRunner) pause(ctx context.Context, id string, paused bool) (job, error) {
	op := "resume"
	if paused {
		op = "pause"
	}
	doc, err := j.change(ctx, op, id, func(doc *job) bool {
		changed := doc.CanPause && doc.Paused != paused && !doc.Canceled
		doc.Paused = doc.Paused != changed
		return changed
	})
	if err == nil && !doc.CanPause {
		err = problem.Problemf(409, problem.CodeConflict, "a job that an earlier release started cannot be paused: cancel it, and start another")
	}
	j.lookSoon()
	return doc, err
}

// begunBy reports whether a token began a job.
func (j *jobRunner) begunBy(ctx context.Context, id, tokenID string) (bool, error) {
	doc, _, err := j.load(ctx, id)
	if errors.Is(err, problem.ErrNotFound) {
		return false, nil
	}
	return doc.TokenID == tokenID, err
}

// change applies fn to an unfinished job and stores it, unless fn returns false.
func (j *jobRunner) change(ctx context.Context, op, id string, fn func(*job) bool) (job, error) {
	for range 20 {
		doc, revision, err := j.load(ctx, id)
		if err != nil {
			return doc, err
		}
		if doc.finished() {
			return doc, &jobStateError{op, id, doc.State}
		}
		if !fn(&doc) {
			return doc, nil
		}
		ttl := jobMost
		if doc.finished() {
			ttl = jobKept
		}
		doc.UpdatedAt = j.bucket.Mesh.Now().UTC()
		if _, err := j.put(ctx, jobKey(id), doc, revision, ttl); !errors.Is(err, mesh.ErrConflict) {
			return doc, err
		}
	}
	return job{}, fmt.Errorf("admin: %s job: %w", op, mesh.ErrConflict)
}

package jobs

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// legacyRecheck is how long a server leaves a job alone that it has passed over.
const legacyRecheck = 10 * time.Second

// takesLegacy decides about a job of an earlier release, which does not name its outbox. The outbox that has its events takes it.
// The others note under job.<id>.passed that they lack them. When all have done so the last one takes the job, and refuses its targets.
func (j *JobRunner) takesLegacy(ctx context.Context, doc Job, own bucket.OutboxID) (bool, error) {
	if own.Unadopted() || j.passedLately(doc.ID) {
		return false, nil
	}
	ids, err := j.nextEvents(ctx, doc)
	if err != nil || len(ids) == 0 {
		return err == nil, err
	}
	rows, err := j.operator.SelectIDs(ctx, ids)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(rows, func(r outbox.Selected) bool { return r.Seq > 0 }) {
		return true, nil
	}
	passed, err := j.pass(ctx, doc.ID, own)
	if err != nil {
		return false, err
	}
	outboxes, err := j.Bucket.Mesh.Engine(sibling.Only).Registry.OutcomeReaders(ctx)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(outboxes, func(o registry.OutcomeReader) bool { return !slices.Contains(passed, o.Source) }) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.passed[doc.ID] = time.Now()
		return false, nil
	}
	return true, nil
}

func (j *JobRunner) passedLately(id string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	maps.DeleteFunc(j.passed, func(_ string, at time.Time) bool { return time.Since(at) > legacyRecheck })
	return !j.passed[id].IsZero()
}

// nextEvents samples the events that a job has left: those of its next and its last chunk.
func (j *JobRunner) nextEvents(ctx context.Context, doc Job) (ids []string, err error) {
	for _, n := range Once([]int{doc.Next, doc.Chunks - 1}) {
		if n < doc.Next || n >= doc.Chunks {
			continue
		}
		var chunk JobChunkDoc
		if _, _, err := j.Get(ctx, ChunkKey(JobKey(doc.ID), n), &chunk); err != nil {
			return nil, err
		}
		for _, t := range chunk.Targets {
			ids = append(ids, t.ID)
		}
	}
	return ids, nil
}

// pass adds an outbox's ids to those that lack a job's events, and returns them all.
func (j *JobRunner) pass(ctx context.Context, id string, own bucket.OutboxID) ([]string, error) {
	key := JobKey(id) + ".passed"
	for range 20 {
		var before []string
		revision, _, err := j.Get(ctx, key, &before)
		if err != nil {
			return nil, err
		}
		passed := Once(slices.Concat(before, own.Marks()))
		if len(passed) == len(before) {
			return passed, nil
		}
		if _, err := j.Put(ctx, key, passed, revision, jobMost); !errors.Is(err, mesh.ErrConflict) {
			return passed, err
		}
	}
	return nil, mesh.ErrConflict
}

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

// legacyRecheckInterval is how long a server leaves a job alone that it has passed over.
const legacyRecheckInterval = 10 * time.Second

// shouldClaimLegacy decides about a job of an earlier release, which does not name its outbox. The outbox that has its events takes it.
// The others note under job.<id>.passed that they lack them. When all have done so the last one takes the job, and refuses its targets.
func (j *Runner) shouldClaimLegacy(ctx context.Context, doc Job, own bucket.OutboxID) (bool, error) {
	if own.Unadopted() || j.declinedRecently(doc.ID) {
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
	passed, err := j.decline(ctx, doc.ID, own)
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
		j.declined[doc.ID] = time.Now()
		return false, nil
	}
	return true, nil
}

func (j *Runner) declinedRecently(id string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	maps.DeleteFunc(j.declined, func(_ string, at time.Time) bool { return time.Since(at) > legacyRecheckInterval })
	return !j.declined[id].IsZero()
}

// nextEvents samples the events that a job has left: those of its next and its last chunk.
func (j *Runner) nextEvents(ctx context.Context, doc Job) (ids []string, err error) {
	for _, n := range Unique([]int{doc.Next, doc.Chunks - 1}) {
		if n < doc.Next || n >= doc.Chunks {
			continue
		}
		var chunk Chunk
		if _, _, err := j.Get(ctx, ChunkKey(Key(doc.ID), n), &chunk); err != nil {
			return nil, err
		}
		for _, t := range chunk.Targets {
			ids = append(ids, t.ID)
		}
	}
	return ids, nil
}

// decline adds an outbox's ids to those that lack a job's events, and returns them all.
func (j *Runner) decline(ctx context.Context, id string, own bucket.OutboxID) ([]string, error) {
	key := Key(id) + ".passed"
	for range 20 {
		var before []string
		revision, _, err := j.Get(ctx, key, &before)
		if err != nil {
			return nil, err
		}
		passed := Unique(slices.Concat(before, own.All()))
		if len(passed) == len(before) {
			return passed, nil
		}
		if _, err := j.Put(ctx, key, passed, revision, unfinishedTTL); !errors.Is(err, mesh.ErrConflict) {
			return passed, err
		}
	}
	return nil, mesh.ErrConflict
}

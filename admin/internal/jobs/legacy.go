package jobs

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
)

// legacyRecheckInterval is how long a server waits before it reconsiders a job that it has declined.
const legacyRecheckInterval = 10 * time.Second

// shouldClaimLegacy reports whether this outbox should run a job of a legacy list, which does not name its outbox.
// The outbox that has the job's events runs it. The others record under job.<id>.passed that they lack the events. If
// all outboxes do so, the last one runs the job and refuses its targets.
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
	if slices.ContainsFunc(rows, func(r operator.Selected) bool { return r.Seq > 0 }) {
		return true, nil
	}
	passed, err := j.decline(ctx, doc.ID, own)
	if err != nil {
		return false, err
	}
	outboxes, err := engine.Of(j.Bucket.Mesh).Registry.OutcomeReaders(ctx)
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

// nextEvents returns a sample of a job's remaining events: the ids in its next and last chunks.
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

// decline records that this outbox lacks a job's events. It returns the ids of all outboxes that have declined the job.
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

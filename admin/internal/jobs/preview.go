package jobs

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/internal/bucket"
	"jetmesh/mesh"
)

// A Preview is the result of a dry run, stored under preview.<id> with its targets under preview.<id>.chunk.<n>. A job
// started from the preview takes exactly these targets.
type Preview struct {
	Kind      string `json:"kind"`
	TokenID   string `json:"tokenId,omitempty"`
	Outbox    string `json:"outbox,omitempty"` // id of the outbox that the preview was made for
	Selection string `json:"selection,omitempty"`
	Chunks    int    `json:"chunks"`

	Period *Period `json:"period,omitempty"` // as in [Job]
}

const (
	PreviewTTL  = 15 * time.Minute // how long a job can be started from a preview
	previewsKey = "previews"       // key of the list of stored previews
	maxPreviews = 20               // stored previews per outbox; a new preview replaces the oldest
)

func previewKey(id string) string { return "preview." + id }

// StorePreview stores a preview and its targets. It deletes the outbox's oldest previews beyond maxPreviews.
func (j *Runner) StorePreview(ctx context.Context, id string, p Preview, selected Selection) (total int, err error) {
	var dropped []QueueEntry
	err = j.ChangeQueue(ctx, previewsKey, func(list []QueueEntry) ([]QueueEntry, error) {
		now := j.Bucket.Mesh.Now().UTC()
		list = slices.DeleteFunc(slices.Clone(list), func(q QueueEntry) bool { return now.Sub(q.At) > PreviewTTL }) // drop the entries of previews that have expired in the bucket
		own := entriesOfOutbox(list, p.Outbox)
		dropped = own[:max(len(own)+1-maxPreviews, 0)]
		list = slices.DeleteFunc(list, func(q QueueEntry) bool { return slices.Contains(dropped, q) })
		return append(list, QueueEntry{ID: id, At: now, Outbox: p.Outbox}), nil
	})
	for _, q := range dropped {
		var old Preview
		if _, found, err := j.Get(ctx, previewKey(q.ID), &old); err == nil && found {
			j.deleteSet(ctx, previewKey(q.ID), old.Chunks)
		}
	}
	if err != nil {
		return 0, err
	}
	if total, p.Chunks, err = j.storeSet(ctx, previewKey(id), PreviewTTL, selected); err != nil {
		return total, err
	}
	_, err = j.Put(ctx, previewKey(id), p, 0, PreviewTTL)
	return total, err
}

// PreviewTargets returns a preview's targets, and copies its Selection and Period to doc. The preview must have the
// same token, kind and outbox as the job.
func (j *Runner) PreviewTargets(ctx context.Context, id string, doc *Job, own bucket.OutboxID) (Selection, error) {
	var p Preview
	found := uuid.Validate(id) == nil
	if found {
		var err error
		if _, found, err = j.Get(ctx, previewKey(id), &p); err != nil {
			return nil, err
		}
	}
	if !found || p.Kind != doc.Kind || p.TokenID != doc.TokenID {
		return nil, &mesh.FieldError{Field: "preview", Reason: "belongs to another operation or token, or is older than 15 minutes: ask again with dryRun"}
	}
	if !own.Accepts(p.Outbox) {
		return nil, &mesh.FieldError{Field: "preview", Reason: "belongs to another outbox: send it to the admin server that made it, or ask again with dryRun"}
	}
	doc.Selection = p.Selection
	doc.Period = p.Period
	return func(take func(Target) error) error {
		for n := range p.Chunks {
			var chunk Chunk
			switch _, found, err := j.Get(ctx, ChunkKey(previewKey(id), n), &chunk); {
			case err != nil:
				return err
			case !found:
				return &mesh.FieldError{Field: "preview", Reason: "is older than 15 minutes: ask again with dryRun"}
			}
			for _, t := range chunk.Targets {
				if err := take(t); err != nil {
					return err
				}
			}
		}
		return nil
	}, nil
}

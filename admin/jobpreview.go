package admin

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/internal/bucket"
	"jetmesh/mesh"
)

// A preview is the result of a dry run, stored under preview.<id> with its targets under preview.<id>.chunk.<n>. A job started from
// the preview takes exactly these targets.
type preview struct {
	Kind      string `json:"kind"`
	TokenID   string `json:"tokenId,omitempty"`
	Outbox    string `json:"outbox,omitempty"` // see OutboxID
	Selection string `json:"selection,omitempty"`
	Chunks    int    `json:"chunks"`
}

const previewsKey = "previews" // the list of them

const previewKept = 15 * time.Minute

const previewsMost = 20 // are kept for each outbox; then the oldest one goes

func previewKey(id string) string { return "preview." + id }

// keepPreview stores a preview and its set, and drops the oldest of too many.
func (j *jobRunner) keepPreview(ctx context.Context, id string, p preview, selected selection) (total int, err error) {
	var dropped []queued
	err = j.changeQueue(ctx, previewsKey, func(list []queued) ([]queued, error) {
		now := j.bucket.Mesh.Now().UTC()
		list = slices.DeleteFunc(slices.Clone(list), func(q queued) bool { return now.Sub(q.At) > previewKept }) // the server has forgotten them
		own := ofOutbox(list, p.Outbox)
		dropped = own[:max(len(own)+1-previewsMost, 0)]
		list = slices.DeleteFunc(list, func(q queued) bool { return slices.Contains(dropped, q) })
		return append(list, queued{ID: id, At: now, Outbox: p.Outbox}), nil
	})
	for _, q := range dropped {
		var old preview
		if _, found, err := j.get(ctx, previewKey(q.ID), &old); err == nil && found {
			j.forget(ctx, previewKey(q.ID), old.Chunks)
		}
	}
	if err != nil {
		return 0, err
	}
	if total, p.Chunks, err = j.storeSet(ctx, previewKey(id), previewKept, selected); err != nil {
		return total, err
	}
	_, err = j.put(ctx, previewKey(id), p, 0, previewKept)
	return total, err
}

// previewed yields the set of a preview that the same token was shown, for a job of the same kind and outbox. It gives doc the
// preview's selection.
func (j *jobRunner) previewed(ctx context.Context, id string, doc *job, own bucket.OutboxID) (selection, error) {
	var p preview
	found := uuid.Validate(id) == nil
	if found {
		var err error
		if _, found, err = j.get(ctx, previewKey(id), &p); err != nil {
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
	return func(take func(target) error) error {
		for n := range p.Chunks {
			var chunk jobChunkDoc
			switch _, found, err := j.get(ctx, chunkKey(previewKey(id), n), &chunk); {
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

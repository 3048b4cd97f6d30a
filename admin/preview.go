package admin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/mesh"
)

// A preview is the result of a dry run, stored under preview.<id> with its targets under preview.<id>.chunk.<n>. A job started from
// the preview takes exactly these targets.
type preview struct {
	Kind      string `json:"kind"`
	TokenID   string `json:"tokenId,omitempty"`
	Outbox    string `json:"outbox,omitempty"` // see outboxID
	Selection string `json:"selection,omitempty"`
	Chunks    int    `json:"chunks"`
}

const (
	previewsKey    = "previews" // the list of them
	previewKept    = 15 * time.Minute
	previewsMost   = 20     // are kept for each outbox; then the oldest one goes
	previewed      = 10_000 // targets are looked at one by one; of the others nothing is said
	previewStep    = 1000
	previewLookFor = 4 * time.Second // at most
	previewLeaves  = 3 * time.Second // of the request's time, for a step that has begun
)

func previewKey(id string) string { return "preview." + id }

// preview counts a job's targets, and reports which would be refused now.
func (s *service) preview(ctx context.Context, doc job, selected selection) (client.BatchPreview, error) {
	id, now := uuid.NewString(), s.Jobs.bucket.Mesh.Now().UTC()
	var first []target
	total, err := s.Jobs.keepPreview(ctx, id, preview{Kind: doc.Kind, TokenID: doc.TokenID, Outbox: doc.Outbox, Selection: doc.Selection}, func(take func(target) error) error {
		return selected(func(t target) error {
			if len(first) < previewed {
				first = append(first, t)
			}
			return take(t)
		})
	})
	if err != nil {
		return client.BatchPreview{}, err
	}
	p := client.BatchPreview{Total: total, Refused: []client.Refusal{}, Preview: id, PreviewEndsAt: now.Add(previewKept)}
	until := time.Now().Add(previewLookFor)
	if end, bounded := ctx.Deadline(); bounded && end.Add(-previewLeaves).Before(until) {
		until = end.Add(-previewLeaves)
	}
	for p.Examined < len(first) && time.Now().Before(until) {
		part := first[p.Examined:min(p.Examined+previewStep, len(first))]
		errs, err := s.refusals(ctx, doc.Kind, part)
		if err != nil {
			return client.BatchPreview{}, err
		}
		p.Examined += len(part)
		for i, why := range errs {
			if why == nil {
				continue
			}
			p.RefusedCount++
			if len(p.Refused) < jobRefusals {
				about := problemOf(why)
				p.Refused = append(p.Refused, client.Refusal{Id: refusedID(part[i]), Code: about.Code, Status: about.CurrentStatus, Detail: about.Detail})
			}
		}
	}
	p.Count = total - p.RefusedCount
	return p, nil
}

// keepPreview stores a preview and its set, and drops the oldest of too many.
func (j *Jobs) keepPreview(ctx context.Context, id string, p preview, selected selection) (total int, err error) {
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
func (j *Jobs) previewed(ctx context.Context, id string, doc *job, own outboxID) (selection, error) {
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
	if !own.accepts(p.Outbox) {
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

// asked holds a bulk request's selection fields other than its list and filter.
type asked struct {
	dryRun  bool
	preview string
}

// oneOf refuses a request that names its targets in no way, or in several.
func oneOf(list string, given int, filter bool, preview string) error {
	ways := 0
	for _, way := range []bool{given > 0, filter, preview != ""} {
		if way {
			ways++
		}
	}
	if ways != 1 {
		return &mesh.FieldError{Field: list, Reason: "or filter or preview must be given, and only one of them"}
	}
	return nil
}

// bulk answers a bulk request: with a preview, or 202 with the job and where it is. Where it names a preview, selected is not needed.
func (s *service) bulk(ctx context.Context, doc job, ask asked, selected selection) (out, error) {
	doc.By, doc.TokenID = actorOf(ctx).Name, actorOf(ctx).TokenID
	var own outboxID
	if needsOutbox(doc.Kind) {
		var err error
		if own, err = s.Jobs.own.known(ctx); err != nil {
			return out{}, err
		}
		doc.Outbox, doc.OutboxName = own.mark(), s.Jobs.own.name
	}
	if ask.preview != "" {
		var err error
		if selected, err = s.Jobs.previewed(ctx, ask.preview, &doc, own); err != nil {
			return out{}, err
		}
	}
	if ask.dryRun {
		p, err := s.preview(ctx, doc, selected)
		return out{Body: p}, err
	}
	doc, err := s.Jobs.create(ctx, doc, selected)
	if errors.Is(err, errTooMany) {
		err = problemf(429, codeTooMany, plain(err))
	}
	return out{Status: 202, Location: "/api/v1/admin/outbox/jobs/" + doc.ID, Body: s.jobOf(doc)}, err
}

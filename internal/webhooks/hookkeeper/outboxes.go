package hookkeeper

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
)

var errUnadopted = errors.New("admin: the database is a copy that was not adopted, and may lack events of its original")

// allOutboxes returns the source ids of the mesh's outboxes, this one first. One without an admin server resends its
// events when it gets one.
func (k *Keeper) allOutboxes(ctx context.Context) ([]string, error) {
	own, err := k.refillableSources(ctx)
	if err != nil {
		return nil, err
	}
	others, err := k.deps.Outboxes.OtherSources(ctx)
	sources := []string{own[0]}
	for _, source := range others {
		if !slices.Contains(own, source) && !slices.Contains(sources, source) {
			sources = append(sources, source)
		}
	}
	return sources, err
}

// refillableSources returns the source ids of the outboxes whose missed events this server may resend. It fails if the
// database is a copy that no operator has adopted.
func (k *Keeper) refillableSources(ctx context.Context) ([]string, error) {
	unadopted, err := k.deps.Outboxes.IsUnadopted(ctx)
	if err != nil {
		return nil, err
	}
	if unadopted {
		return nil, errUnadopted
	}
	return k.deps.Outboxes.OwnSources(ctx)
}

// convertSharedGaps gives the queues this outbox's part of the periods that release 0.8 has stored as missed by an
// endpoint or a router.
func (k *Keeper) convertSharedGaps(ctx context.Context, list []*endpoints.Endpoint) error {
	type stored struct {
		hookqueue.SharedGap
		key      string
		revision uint64
	}
	var gaps []stored
	err := k.deps.Bucket.All(ctx, hookqueue.SharedGapKey+">", func(key string, data []byte, revision uint64) {
		if h := (stored{key: key, revision: revision}); json.Unmarshal(data, &h.SharedGap) == nil {
			gaps = append(gaps, h)
		}
	})
	if err != nil || len(gaps) == 0 {
		return err
	}
	own, err := k.refillableSources(ctx)
	for _, h := range gaps {
		if !slices.Contains(own, h.Gap.Source) {
			continue
		}
		var failed error
		for _, e := range list {
			name, gap := endpoints.SubscriptionOf(e.ID), h.Gap
			if h.Subscription == endpoints.RouterOf(gap.Consumer) && slices.Contains(e.Consumers, gap.Consumer) {
				gap.Since = later(gap.Since, e.CreatedAt)
			} else if h.Subscription != name {
				continue
			}
			if e.Queued() && !gap.Since.After(gap.Until) {
				failed = errors.Join(failed, hookqueue.Of(k.deps.Mesh).AddGap(ctx, name, gap))
			}
		}
		if failed == nil {
			failed = k.deps.Bucket.Remove(ctx, h.key, h.revision)
		}
		err = errors.Join(err, failed)
	}
	return err
}

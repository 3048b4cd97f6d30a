package hooktaps

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/hookqueue"
	"jetmesh/mesh"
)

// sharedGapTTL is the default retention of the rows that a shared gap names.
const sharedGapTTL = 7 * 24 * time.Hour

var errUnadopted = errors.New("admin: the database is a copy that was not adopted, and may lack events of its original")

// allOutboxes returns the source ids of the mesh's outboxes, this one first. One without an admin server resends its
// events when it gets one.
func (t *Reconciler) allOutboxes(ctx context.Context) ([]string, error) {
	own, err := t.refillableSources(ctx)
	if err != nil {
		return nil, err
	}
	registered, err := t.deps.Outboxes(ctx)
	var known []client.OutboxInfo
	if err == nil {
		known, err = t.deps.Peers.List(ctx)
	}
	for _, o := range registered {
		known = append(known, client.OutboxInfo{Source: o.Source})
	}
	sources := []string{own[0]}
	for _, o := range known {
		if !o.Own && !slices.Contains(own, o.Source) && !slices.Contains(sources, o.Source) {
			sources = append(sources, o.Source)
		}
	}
	return sources, err
}

// refillableSources returns the source ids of the outboxes whose missed events this server may resend. It fails if the
// database is a copy that no operator has adopted.
func (t *Reconciler) refillableSources(ctx context.Context) ([]string, error) {
	id, err := t.deps.Outbox.Read(ctx)
	if err != nil {
		return nil, err
	}
	if id.Unadopted() {
		return nil, errUnadopted
	}
	return t.deps.OwnSources(ctx)
}

// shareGap stores a period of events that a tap missed, so that each of the other outboxes resends its own.
func (t *Reconciler) shareGap(ctx context.Context, tap string, gap hookqueue.Gap) error {
	sources, err := t.allOutboxes(ctx)
	if err != nil {
		return err
	}
	for _, gap.Source = range sources[1:] {
		data, err := json.Marshal(hookqueue.SharedGap{Subscription: tap, Gap: gap})
		if err != nil {
			return err
		}
		_, err = t.deps.Bucket.Put(ctx, hookqueue.SharedGapKey+gap.Source+"."+bucket.Digest(string(data)), data, 0, sharedGapTTL)
		if err != nil && !errors.Is(err, mesh.ErrConflict) { // a conflict means that another server has already shared this period
			return err
		}
	}
	return nil
}

// refillSharedGaps resends this outbox's events from the missed periods that other outboxes have shared with it.
func (t *Reconciler) refillSharedGaps(ctx context.Context, hasQueue func(string) bool) error {
	type stored struct {
		hookqueue.SharedGap
		key      string
		revision uint64
	}
	var gaps []stored
	err := t.deps.Bucket.All(ctx, hookqueue.SharedGapKey+">", func(key string, data []byte, revision uint64) {
		if h := (stored{key: key, revision: revision}); json.Unmarshal(data, &h.SharedGap) == nil {
			gaps = append(gaps, h)
		}
	})
	if err != nil || len(gaps) == 0 {
		return err
	}
	own, err := t.refillableSources(ctx)
	for _, h := range gaps {
		if !slices.Contains(own, h.Gap.Source) {
			continue
		}
		var failed error
		if hasQueue(h.Subscription) { // stored before the upgrade gave the endpoint a queue
			failed = hookqueue.Of(t.deps.Mesh).AddGap(ctx, h.Subscription, h.Gap)
		} else {
			failed = t.refillTap(ctx, h.Subscription, h.Gap)
		}
		if failed == nil || errors.Is(failed, mesh.ErrNoSubscription) {
			failed = t.deps.Bucket.Remove(ctx, h.key, h.revision)
		}
		err = errors.Join(err, failed)
	}
	return err
}

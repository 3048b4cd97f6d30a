package hooktaps

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/engine/hookqueue"
	"jetmesh/mesh"
)

// A tap's gap does not say which outbox's events were lost, and the first refill closes it. So the admin server that
// finds a gap first shares it with the other outboxes, under refill.<outbox>.<digest> in the bucket mesh-admin.
const (
	SharedGapKey = "refill."
	sharedGapTTL = 7 * 24 * time.Hour
)

// A sharedGap is a gap that one outbox has stored for another, under SharedGapKey.
type sharedGap struct {
	Subscription string        `json:"subscription"`
	Gap          hookqueue.Gap `json:"gap"`
}

var errUnadopted = errors.New("admin: the database is a copy that was not adopted, and may lack events of its original")

// servedOutboxes returns the source ids of the outboxes that have an admin server, this one first.
func (t *Reconciler) servedOutboxes(ctx context.Context) ([]string, error) {
	own, err := t.refillableSources(ctx)
	if err != nil {
		return nil, err
	}
	others, err := t.deps.Outboxes(ctx)
	sources := []string{own[0]}
	for _, o := range others {
		if !slices.Contains(own, o.Source) {
			sources = append(sources, o.Source)
		}
	}
	return sources, err
}

// refillableSources returns the source ids whose gaps this server may close. It fails for an unadopted copy.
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

// addQueueGap adds a gap to a queue once for each outbox.
func (t *Reconciler) addQueueGap(ctx context.Context, queue string, gap hookqueue.Gap) error {
	sources, err := t.servedOutboxes(ctx)
	for _, gap.Source = range sources {
		err = errors.Join(err, hookqueue.Of(t.deps.Mesh).AddGap(ctx, queue, gap))
	}
	return err
}

// shareGap stores a tap's gap for each of the other outboxes to refill.
func (t *Reconciler) shareGap(ctx context.Context, tap string, gap hookqueue.Gap) error {
	sources, err := t.servedOutboxes(ctx)
	if err != nil {
		return err
	}
	for _, gap.Source = range sources[1:] {
		data, err := json.Marshal(sharedGap{tap, gap})
		if err != nil {
			return err
		}
		_, err = t.deps.Bucket.Put(ctx, SharedGapKey+gap.Source+"."+bucket.Digest(string(data)), data, 0, sharedGapTTL)
		if err != nil && !errors.Is(err, mesh.ErrConflict) { // a conflict means that the gap was already shared
			return err
		}
	}
	return nil
}

// refillSharedGaps refills the gaps that other outboxes have left for this one.
func (t *Reconciler) refillSharedGaps(ctx context.Context, hasQueue func(string) bool) error {
	type stored struct {
		sharedGap
		key      string
		revision uint64
	}
	var gaps []stored
	err := t.deps.Bucket.All(ctx, SharedGapKey+">", func(key string, data []byte, revision uint64) {
		if h := (stored{key: key, revision: revision}); json.Unmarshal(data, &h.sharedGap) == nil {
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
		if hasQueue(h.Subscription) { // the endpoint has moved from its tap to a queue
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

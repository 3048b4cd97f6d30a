package hooktaps

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/above/hookqueue"
	"jetmesh/mesh"
)

// A gap is a period whose events a tap missed. It does not say which outbox wrote them, and the first refill closes it.
// So the admin server that finds a gap first shares it with the other outboxes, under refill.<outbox>.<digest> in the
// bucket mesh-admin.
const (
	SharedGapKey = "refill."
	sharedGapTTL = 7 * 24 * time.Hour
)

// A sharedGap is a period of missed events that one outbox has stored, under SharedGapKey, for another to resend.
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

// addQueueGap records a period of missed events on a queue, once for each outbox.
func (t *Reconciler) addQueueGap(ctx context.Context, queue string, gap hookqueue.Gap) error {
	sources, err := t.servedOutboxes(ctx)
	for _, gap.Source = range sources {
		err = errors.Join(err, hookqueue.Of(t.deps.Mesh).AddGap(ctx, queue, gap))
	}
	return err
}

// shareGap stores a period of events that a tap missed, so that each of the other outboxes resends its own.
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
		if err != nil && !errors.Is(err, mesh.ErrConflict) { // a conflict means that another server has already shared this period
			return err
		}
	}
	return nil
}

// refillSharedGaps resends this outbox's events from the missed periods that other outboxes have shared with it.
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

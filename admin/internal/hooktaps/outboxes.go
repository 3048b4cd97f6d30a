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

// A gap of a tap does not say whose events were lost, and the first refill closes it. So the admin server that finds a gap first hands
// it to the other outboxes, under refill.<outbox>.<digest> in the bucket mesh-admin.
const (
	RefillKey  = "refill."
	refillKept = 7 * 24 * time.Hour
)

// A handedGap is the document under RefillKey.
type handedGap struct {
	Subscription string        `json:"subscription"`
	Gap          hookqueue.Gap `json:"gap"`
}

var errUnadopted = errors.New("admin: the database is a copy that was not adopted, and may lack events of its original")

// refillers are the source ids of the outboxes that have an admin server, this one first.
func (t *EndpointTaps) refillers(ctx context.Context) ([]string, error) {
	own, err := t.refillableSources(ctx)
	if err != nil {
		return nil, err
	}
	others, err := t.s.Outboxes(ctx)
	sources := []string{own[0]}
	for _, o := range others {
		if !slices.Contains(own, o.Source) {
			sources = append(sources, o.Source)
		}
	}
	return sources, err
}

// refillableSources are the ids whose gaps this server may close.
func (t *EndpointTaps) refillableSources(ctx context.Context) ([]string, error) {
	id, err := t.s.Outbox.Read(ctx)
	if err != nil {
		return nil, err
	}
	if id.Unadopted() {
		return nil, errUnadopted
	}
	return t.s.OwnSources(ctx)
}

// addQueueGap adds a gap to a queue once for each outbox.
func (t *EndpointTaps) addQueueGap(ctx context.Context, queue string, gap hookqueue.Gap) error {
	sources, err := t.refillers(ctx)
	for _, gap.Source = range sources {
		err = errors.Join(err, hookqueue.Of(t.s.Mesh).AddGap(ctx, queue, gap))
	}
	return err
}

// handOn leaves a tap's gap for the other outboxes.
func (t *EndpointTaps) handOn(ctx context.Context, tap string, gap hookqueue.Gap) error {
	sources, err := t.refillers(ctx)
	if err != nil {
		return err
	}
	for _, gap.Source = range sources[1:] {
		data, err := json.Marshal(handedGap{tap, gap})
		if err != nil {
			return err
		}
		_, err = t.s.Bucket.Put(ctx, RefillKey+gap.Source+"."+bucket.Digest(string(data)), data, 0, refillKept)
		if err != nil && !errors.Is(err, mesh.ErrConflict) { // handed on before
			return err
		}
	}
	return nil
}

// refillHanded refills the gaps that other outboxes have left for this one.
func (t *EndpointTaps) refillHanded(ctx context.Context, hasQueue func(string) bool) error {
	type stored struct {
		handedGap
		key      string
		revision uint64
	}
	var gaps []stored
	err := t.s.Bucket.All(ctx, RefillKey+">", func(key string, data []byte, revision uint64) {
		if h := (stored{key: key, revision: revision}); json.Unmarshal(data, &h.handedGap) == nil {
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
		if hasQueue(h.Subscription) { // the endpoint has moved meanwhile
			failed = hookqueue.Of(t.s.Mesh).AddGap(ctx, h.Subscription, h.Gap)
		} else {
			failed = t.refillTap(ctx, h.Subscription, h.Gap)
		}
		if failed == nil || errors.Is(failed, mesh.ErrNoSubscription) {
			failed = t.s.Bucket.Remove(ctx, h.key, h.revision)
		}
		err = errors.Join(err, failed)
	}
	return err
}

package hooktaps

import (
	"context"
	"errors"
	"slices"
	"time"

	"jetmesh/internal/hookqueue"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/webhook/endpoints"
)

// createQueue creates an endpoint's missing queue. An endpoint that is older than the events stream was restored after
// JetStream lost its store. It got no events until the restore, so that period is recorded as missed.
func (t *Reconciler) createQueue(ctx context.Context, e *endpoints.Endpoint) error {
	events, err := t.deps.Mesh.Events(ctx)
	if err != nil {
		return err
	}
	if created := natsconn.FirstCreated(events.CachedInfo()); e.QueuedSince().Before(created) {
		if err := t.addRestoreGaps(ctx, e, created); err != nil {
			return err
		}
	}
	return t.deps.Endpoints.Place(ctx, e)
}

func (t *Reconciler) addRestoreGaps(ctx context.Context, e *endpoints.Endpoint, since time.Time) error {
	m := t.deps.Mesh
	bucket, err := m.Open(ctx, kv.Stream(m.Names.WebhooksBucket()))
	if err != nil {
		return err
	}
	restored, err := bucket.GetMsg(ctx, e.Revision)
	if err != nil {
		return err
	}
	for _, consumer := range e.Consumers {
		gap := hookqueue.Gap{Consumer: consumer, Since: since, Until: restored.Time}
		if err := t.addQueueGap(ctx, endpoints.SubscriptionOf(e.ID), gap); err != nil {
			return err
		}
	}
	return nil
}

const refillInterval = 3 * time.Second

// RefillQueues runs until ctx ends. It enqueues this outbox's events that were left out because their queue was full.
func (t *Reconciler) RefillQueues(ctx context.Context) error {
	for tick := time.Tick(refillInterval); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
		}
		if err := t.refillGaps(ctx); err != nil && ctx.Err() == nil {
			t.log.Debug().Err(err).Msg("refill the queues of webhook endpoints") // debug level, because doctor reports refills that keep failing
		}
	}
}

// refillGaps resends this outbox's oldest period of missed events to each queue that is at least half empty.
func (t *Reconciler) refillGaps(ctx context.Context) error {
	m := t.deps.Mesh
	all, err := hookqueue.Of(m).Gaps(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	own, err := t.refillableSources(ctx)
	if err != nil {
		return err
	}
	if _, err := m.Events(ctx); err != nil { // also syncs m.Now with the NATS server's clock
		return err
	}
	depths, err := hookqueue.Of(m).Depths(ctx, "*")
	if err != nil {
		return err
	}
	for name, gaps := range all {
		i := slices.IndexFunc(gaps, func(g hookqueue.Gap) bool { return slices.Contains(own, g.Source) })
		if i >= 0 && depths.Waiting[name] <= depths.Limit/2 {
			err = errors.Join(err, t.refillGap(ctx, name, gaps[i], depths.Room(name)))
		}
	}
	return err
}

func (t *Reconciler) refillGap(ctx context.Context, queue string, gap hookqueue.Gap, room int) error {
	id, _ := endpoints.IDOf(queue)
	e, err := t.deps.Endpoints.Get(ctx, id)
	if errors.Is(err, endpoints.ErrNotFound) {
		return hookqueue.Of(t.deps.Mesh).Remove(ctx, queue)
	}
	if err != nil {
		return err
	}
	if err := t.noteHarm(ctx, queue, gap); err != nil {
		return err
	}
	done, err := refillQueue(ctx, t.deps.Operator, queue, gap, passing(&e), room)
	if done.Missing > 0 {
		t.log.Warn().Str("endpoint", id).Int("events", done.Missing).Msg("events that waited for a webhook endpoint were purged and are not sent")
	}
	if done.Published > 0 {
		t.log.Info().Str("endpoint", id).Int("events", done.Published).Msg("the queue of a webhook endpoint was refilled from the outbox")
	}
	return err
}

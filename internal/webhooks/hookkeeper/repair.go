package hookkeeper

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
)

// repair adds a gap to each queue that may have lost events, and updates v. It notes in next the endpoints that NATS has
// lost too, which get their gaps once they are restored.
func (w *watcher) repair(ctx context.Context, next, last *checkpoint, witness hookqueue.Witness, inDoubt bool, v *view) error {
	next.Unknown = last.Unknown
	if inDoubt {
		next.Unknown = span{Before: v.routed.At}
	}
	noteKnown := func(e *endpoints.Endpoint) {
		if next.Unknown.has(e.CreatedAt) {
			next.Unknown.After = e.CreatedAt
		}
	}
	var lost map[string]*endpoints.Endpoint
	if inDoubt || last.owes() || !w.isOriginal(last, v.home) {
		var err error
		if lost, err = w.deps.Backup.Endpoints(ctx); err != nil {
			return err
		}
	}
	since := map[*endpoints.Endpoint]time.Time{}
	for _, e := range v.all {
		delete(lost, e.ID)
		noteKnown(e)
		if e.Queued() && (inDoubt || last.isOwed(e)) {
			since[e] = last.lostFrom(e, witness)
		}
	}
	for id, e := range lost {
		noteKnown(e)
		if inDoubt || last.isOwed(e) || v.routed.At.Sub(e.CreatedAt) > routingDelay { // or else it may be newer than v
			next.Waits[endpoints.SubscriptionOf(id)] = wait{From: last.waitsFrom(e), Owed: true}
		}
	}
	if len(since) == 0 {
		return nil
	}
	own, err := w.refillableSources(ctx)
	if err != nil {
		return err
	}
	// An outbox without an admin server repairs nothing. If it sends webhooks, a gap says so, and waits for one.
	unwatched := slices.DeleteFunc(slices.Clone(next.Senders), func(source string) bool {
		return slices.Contains(own, source) || slices.Contains(last.Watched, source) || slices.Contains(v.depths.Witnesses, source)
	})
	sent, err := summarize(ctx, w.deps.Operator, since, v.routed.At)
	if err != nil {
		return err
	}
	repaired := 0
	for e, from := range since {
		name := endpoints.SubscriptionOf(e.ID)
		waiting, waited := last.Waits[name]
		proven := witness.Number < last.Witness || last.isOwed(e)
		gaps := slices.DeleteFunc(slices.Clone(waiting.Gaps), func(g hookqueue.Gap) bool {
			return !from.After(g.Since) || slices.ContainsFunc(v.gaps[name], g.IsWithin)
		})
		for _, consumer := range e.Consumers {
			gap := hookqueue.Gap{Consumer: consumer, Source: own[0], Since: from, Until: v.routed.At, Lost: true}
			if start, found := sent.firstFor(e, consumer, from); found || proven && waited { // a refill reports purged events
				gap.Start = start
				gaps = append(gaps, gap)
			}
			gap.Start = 0
			if proven {
				gap.Events = 1 // so that the queue counts as behind
			}
			for _, gap.Source = range unwatched {
				gaps = append(gaps, gap)
			}
		}
		for _, gap := range gaps {
			if err := w.queues.AddGap(ctx, name, gap); err != nil {
				return err
			}
		}
		if proven && len(gaps) > 0 {
			repaired++
		}
	}
	if repaired > 0 {
		w.log.Warn().Int("endpoints", repaired).Msg("NATS has lost waiting webhooks: they are sent again from the outbox")
	}
	v.gaps, err = w.queues.Gaps(ctx)
	return err
}

// owedReplayKey, followed by an endpoint's id, is the key of a replay that release 0.8 has left to an operator.
const owedReplayKey = "owed-replay."

// convertOwedReplays turns each such replay into gaps of the outboxes that have not made it.
func (k *Keeper) convertOwedReplays(ctx context.Context, list []*endpoints.Endpoint) error {
	type replay struct {
		Endpoint     string
		Since, Until time.Time
		Made         []string
		Purged       map[string]time.Time // the outboxes of Made that lacked some events

		key      string
		revision uint64
	}
	var replays []replay
	err := k.deps.Bucket.All(ctx, owedReplayKey+"*", func(key string, data []byte, revision uint64) {
		if r := (replay{key: key, revision: revision}); json.Unmarshal(data, &r) == nil {
			replays = append(replays, r)
		}
	})
	if err != nil || len(replays) == 0 {
		return err
	}
	sources, err := k.allOutboxes(ctx)
	if err != nil {
		return err
	}
	for _, r := range replays {
		if i := slices.IndexFunc(list, func(e *endpoints.Endpoint) bool { return e.ID == r.Endpoint }); i >= 0 {
			if len(r.Purged) > 0 {
				_, failed := k.deps.EndpointStates.NoteLost(ctx, endpoints.SubscriptionOf(r.Endpoint), endpoints.StateKey, r.Since)
				err = errors.Join(err, failed)
			}
			for _, source := range slices.DeleteFunc(slices.Clone(sources), func(s string) bool { return slices.Contains(r.Made, s) }) {
				for _, consumer := range list[i].Consumers {
					gap := hookqueue.Gap{Consumer: consumer, Source: source, Since: r.Since, Until: r.Until, Lost: true, Events: 1}
					err = errors.Join(err, hookqueue.Of(k.deps.Mesh).AddGap(ctx, endpoints.SubscriptionOf(r.Endpoint), gap))
				}
			}
		}
		if err != nil {
			return err
		}
		err = k.deps.Bucket.Remove(ctx, r.key, r.revision)
	}
	return err
}

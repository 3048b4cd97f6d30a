package hookkeeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/webhook"
)

// notePurged records in the endpoint's state that this outbox may have purged events of a gap. wide is the gap with the
// times of Postgres. It runs before the refill, which closes the gap.
func (k *Keeper) notePurged(ctx context.Context, gap, wide hookqueue.Gap, e endpoints.Endpoint) error {
	if purged, err := k.mayBePurged(ctx, gap, wide); !purged {
		return err
	}
	e.Consumers = append(slices.Clone(e.Consumers), taps.RouterConsumer(gap.Consumer)) // a copy may be purged before its original
	until, err := PurgedUntil(ctx, k.deps.Operator, &e, wide.Since, wide.Until)
	if err != nil || !until.After(wide.Since) {
		return err
	}
	changed, err := k.deps.EndpointStates.NoteLost(ctx, endpoints.SubscriptionOf(e.ID), endpoints.StateKey, gap.Since)
	if changed {
		k.log.Warn().Str("endpoint", e.ID).Time("since", gap.Since).Msg("a refill may lack events of a webhook endpoint, because the outbox has purged them")
	}
	return err
}

const selectRetention = `select coalesce(extract(epoch from retention), 0)::float8 from {{schema}}.meta`

// warnOfPurge keeps [webhook.State].PurgeAt set while an endpoint's events are in the last quarter of this outbox's retention.
func (k *Keeper) warnOfPurge(ctx context.Context, list []*endpoints.Endpoint, states []webhook.Known) error {
	c, now := k.checkpoint.Load(), k.deps.Mesh.Now()
	if c == nil {
		return nil
	}
	warned := map[string]string{} // by which outbox
	for _, st := range states {
		if st.PurgedBy != "" {
			warned[st.Subscription] = st.PurgedBy
		}
	}
	if len(warned) > 0 {
		own, err := k.deps.Outboxes.OwnSources(ctx)
		if err != nil {
			return err
		}
		maps.DeleteFunc(warned, func(_, source string) bool { return !slices.Contains(own, source) })
	}
	since := map[*endpoints.Endpoint]time.Time{}
	for _, e := range list {
		name := endpoints.SubscriptionOf(e.ID)
		_, waits := c.Waits[name]
		if from := c.waitsFrom(e); e.Queued() && (waits || from.Before(c.Routed.At)) && now.Sub(from) > shortestRetention*3/4 {
			since[e] = from
		}
	}
	var seconds float64
	if len(since) > 0 {
		if err := (readcommitted.DB{Pool: k.deps.DB}).QueryRow(ctx, k.deps.Schema.SQL(selectRetention)).Scan(&seconds); err != nil {
			return fmt.Errorf("admin: read the relay's retention: %w", err)
		}
	}
	retention := time.Duration(seconds * float64(time.Second))
	critical := now.Add(-retention * 3 / 4)
	maps.DeleteFunc(since, func(e *endpoints.Endpoint, from time.Time) bool {
		name := endpoints.SubscriptionOf(e.ID)
		due := retention > 0 && from.Before(critical)
		stays := due && warned[name] == c.Source
		if stays {
			delete(warned, name)
		}
		return !due || stays
	})
	var err error
	for name, source := range warned {
		err = errors.Join(err, k.deps.EndpointStates.NotePurge(ctx, name, endpoints.StateKey, source, time.Time{}))
	}
	if err != nil || len(since) == 0 || now.Sub(time.Unix(k.scannedAt.Load(), 0)) < retention/100 {
		return err
	}
	k.scannedAt.Store(now.Unix())
	sent, err := summarize(ctx, k.deps.Operator, since, critical) // the events that wait may be another outbox's
	for e, from := range since {
		hasRows := func(consumer string) bool { _, found := sent.firstFor(e, consumer, from); return found }
		if slices.ContainsFunc(e.Consumers, hasRows) {
			err = errors.Join(err, k.deps.EndpointStates.NotePurge(ctx, endpoints.SubscriptionOf(e.ID), endpoints.StateKey, c.Source, from.Add(retention)))
		}
	}
	return err
}

// shortestRetention is the least that a relay accepts.
const shortestRetention = time.Minute

// selectReachesBack tests whether the purge has spared a period's start. The purge goes by settled_at, so any row that
// was settled earlier proves it. So does the period's first event.
const selectReachesBack = `
select exists (select from (select status, settled_at from {{schema}}.outbox order by seq limit 10000) o where status in ('dispatched', 'skipped') and settled_at < $2)
	or exists (select from (select published_at from {{schema}}.outbox where consumer = $1 order by seq limit 10000) o where published_at between $2 and $3)`

// mayBePurged reports whether this outbox lacks a row which proves that no event of a gap is purged.
func (k *Keeper) mayBePurged(ctx context.Context, gap, wide hookqueue.Gap) (bool, error) {
	o := k.deps.Operator
	if o.Mesh.Now().Sub(gap.Since) < shortestRetention {
		return false, nil
	}
	latestStart := gap.Since.Add(wide.Until.Sub(gap.Until))
	query := cmp.Or(o.Schema, operator.DefaultSchema).SQL(selectReachesBack)
	var kept bool
	if err := (readcommitted.DB{Pool: o.DB}).QueryRow(ctx, query, taps.RouterConsumer(gap.Consumer), wide.Since, latestStart).Scan(&kept); err != nil {
		return false, fmt.Errorf("admin: look for the oldest events of %s: %w", gap.Consumer, err)
	}
	return !kept, nil
}

package hooktaps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/hookqueue"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
	"jetmesh/webhook/endpoints"
)

// noteHarm records in the states of a subscription's endpoints what a refill cannot mend: purged events, and the order.
// It runs before the refill, which closes the gap.
func (t *Reconciler) noteHarm(ctx context.Context, subscription string, gap hookqueue.Gap) error {
	wide, err := widen(ctx, t.deps.Operator, gap)
	if err != nil {
		return err
	}
	purged, err := t.mayBePurged(ctx, gap, wide)
	if err != nil {
		return err
	}
	list, err := t.deps.Endpoints.Current(ctx)
	if err != nil {
		return err
	}
	for _, e := range list {
		name := endpoints.SubscriptionOf(e.ID)
		routed := e.Queued() && subscription == endpoints.RouterOf(gap.Consumer) && slices.Contains(e.Consumers, gap.Consumer) && e.CreatedAt.Before(gap.Until)
		if name != subscription && !routed {
			continue
		}
		var lost, unordered time.Time
		if purged {
			lost = gap.Since
		}
		if e.Ordered {
			err := eachRowInPeriod(ctx, t.deps.Operator, wide, true, SelectionOf(e), func(periodRow) error { return errFound })
			if errors.Is(err, errFound) {
				unordered = gap.Since
			} else if err != nil {
				return err
			}
		}
		if lost.IsZero() && unordered.IsZero() {
			continue
		}
		changed, err := t.deps.EndpointStates.NoteRefill(ctx, name, endpoints.StateKey, lost, unordered)
		if err != nil {
			return err
		}
		if changed {
			t.log.Warn().Str("endpoint", e.ID).Time("since", gap.Since).Bool("lost", purged).Bool("unordered", !unordered.IsZero()).
				Msg("a refill cannot give a webhook endpoint all its events in order")
		}
	}
	return nil
}

var errFound = errors.New("the period has an event")

// shortestRetention is the least that a relay accepts.
const shortestRetention = time.Minute

// selectReachesBack tests whether the purge has spared a period's start. The purge goes by settled_at, so any row that
// was settled earlier proves it. So does the period's first event.
const selectReachesBack = `
select exists (select from (select status, settled_at from {{schema}}.outbox order by seq limit 10000) o where status in ('dispatched', 'skipped') and settled_at < $2)
	or exists (select from (select published_at from {{schema}}.outbox where consumer = $1 order by seq limit 10000) o where published_at between $2 and $3)`

// mayBePurged reports whether this outbox may have purged events of a gap. Purged rows leave no trace, so it also
// suspects an outbox that has had no events for a whole retention.
func (t *Reconciler) mayBePurged(ctx context.Context, gap, wide hookqueue.Gap) (bool, error) {
	o := t.deps.Operator
	if o.Mesh.Now().Sub(gap.Since) < shortestRetention {
		return false, nil
	}
	latestStart := gap.Since.Add(wide.Until.Sub(gap.Until))
	query := cmp.Or(o.Schema, outbox.DefaultSchema).SQL(selectReachesBack)
	var kept bool
	if err := (readcommitted.DB{Pool: o.DB}).QueryRow(ctx, query, gap.Consumer, wide.Since, latestStart).Scan(&kept); err != nil {
		return false, fmt.Errorf("admin: look for the oldest events of %s: %w", gap.Consumer, err)
	}
	return !kept, nil
}

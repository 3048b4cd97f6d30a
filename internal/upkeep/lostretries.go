package upkeep

import (
	"context"
	"errors"
	"time"

	"jetmesh/internal/engine/view"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

// ForgetLostRetries deletes the overdue records of taps whose message was trimmed or erased. No row brings such an event
// back, so it would be shown as retrying forever. The tap's gap still names a trimmed event, and a refill starts it anew.
func ForgetLostRetries(ctx context.Context, m *mesh.Mesh, failures *mesh.View) error {
	goneBefore := map[[3]string]time.Time{}
	for _, r := range failures.Overdue(m.Now().Add(-time.Minute)) {
		key := [3]string{r.Subscription, r.Consumer, r.EventType}
		limit, known := goneBefore[key]
		if !known {
			var err error
			if limit, err = tapHasNothingBefore(ctx, m, r); err != nil {
				return err
			}
			goneBefore[key] = limit
		}
		if !r.UpdatedAt.Before(limit) {
			continue
		}
		if err := meshaccess.Engine(m).Ledger.ForgetRecord(ctx, r.Subscription, r.EventID, r.Revision); err != nil {
			return err
		}
	}
	return nil
}

// tapHasNothingBefore returns a time before which the record's tap has no message of its kind left. It is zero for an owner.
func tapHasNothingBefore(ctx context.Context, m *mesh.Mesh, r view.OverdueRetry) (time.Time, error) {
	registry := meshaccess.Engine(m).Registry
	tap, err := registry.Destination(ctx, r.Subscription)
	if errors.Is(err, mesh.ErrNoSubscription) || err == nil && (tap.Kind != mesh.KindTap || tap.Durable == nil && tap.Queue == nil) {
		return time.Time{}, nil
	}
	if err != nil {
		return time.Time{}, err
	}
	if tap.Queue != nil {
		depths, err := hookqueue.Of(m).Depths(ctx, r.Subscription)
		if err != nil || depths.Waiting[r.Subscription] > 0 {
			return time.Time{}, err
		}
		return m.Now(), nil
	}
	oldest, err := registry.Outstanding(ctx, r.Subscription, r.Consumer, r.EventType)
	if err != nil || !oldest.IsZero() {
		return oldest, err
	}
	return m.Now(), nil
}

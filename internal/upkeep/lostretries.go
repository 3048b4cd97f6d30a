package upkeep

import (
	"context"
	"errors"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// ForgetLostRetries deletes the overdue records of empty webhook queues, whose messages were lost or erased. No row brings
// such an event back, so it would be shown as retrying forever.
func ForgetLostRetries(ctx context.Context, m *mesh.Mesh, failures *view.View) error {
	isEmpty := map[string]bool{}
	for _, r := range failures.Overdue(m.Now().Add(-time.Minute)) {
		empty, known := isEmpty[r.Subscription]
		if !known {
			var err error
			if empty, err = isEmptyQueue(ctx, m, r.Subscription); err != nil {
				return err
			}
			isEmpty[r.Subscription] = empty
		}
		if !empty {
			continue
		}
		if err := engine.Of(m).Ledger.ForgetRecord(ctx, r.Subscription, r.EventID, r.Revision); err != nil {
			return err
		}
	}
	return nil
}

func isEmptyQueue(ctx context.Context, m *mesh.Mesh, name string) (bool, error) {
	to, err := engine.Of(m).Registry.Destination(ctx, name)
	if errors.Is(err, mesh.ErrNoSubscription) {
		return false, nil
	}
	if err != nil || to.Queue == nil {
		return false, err
	}
	depths, err := hookqueue.Of(m).Depths(ctx, name)
	return depths.Waiting[name] == 0, err
}

package snapshot

import (
	"context"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/hookqueue"
)

// lateQueuesInterval is the minimum time between checks of the queues' oldest events. Each check reads up to 200
// payloads.
const lateQueuesInterval = 15 * time.Second

// lateQueues are the webhook queues whose oldest event has waited for [hookqueue.LateAfter], or waits for the end
// of a pause.
type lateQueues struct {
	readAt time.Time
	ByName map[string]lateQueue
}

type lateQueue struct{ Since, PausedUntil time.Time }

// MayBeLate reports whether an endpoint has waiting events although it is not disabled, failing or paused.
func MayBeLate(e client.WebhookEndpoint) bool {
	return e.Waiting > 0 && e.Enabled && e.FailingSince.IsZero() && e.PausedUntil.IsZero()
}

// readLateQueues updates the late queues. After an error it only keeps the previous result, because the queues' stream
// is optional and its errors do not mean that NATS is down.
func (c *Cache) readLateQueues(ctx context.Context, snap *Snapshot) {
	switch {
	case !slices.ContainsFunc(snap.Endpoints, MayBeLate):
		snap.LateQueues.ByName = nil
	case time.Since(snap.LateQueues.readAt) >= lateQueuesInterval:
		snap.LateQueues.readAt = time.Now()
		if err := storeOnSuccess(&snap.LateQueues.ByName)(c.findLateQueues(ctx)); err != nil {
			c.deps.Mesh.Logger().Debug().Err(err).Msg("cannot read the age of webhook queues")
		}
	}
}

func (c *Cache) findLateQueues(ctx context.Context) (map[string]lateQueue, error) {
	store := hookqueue.Of(c.deps.Mesh)
	backlogs, err := store.Backlogs(ctx)
	backlogs = slices.DeleteFunc(backlogs, func(b hookqueue.Backlog) bool {
		return b.Oldest.IsZero() || c.deps.Mesh.Now().Sub(b.Oldest) < lateQueuesInterval // queues that flow need no list
	})
	if err != nil || len(backlogs) == 0 {
		return nil, err
	}
	queues, err := store.List(ctx)
	late := make(map[string]lateQueue, len(backlogs))
	for _, b := range backlogs {
		if now, until := c.deps.Mesh.Now(), queues[b.Queue].PausedUntil; until.After(now) || now.Sub(b.Oldest) >= hookqueue.LateAfter {
			late[b.Queue] = lateQueue{b.Oldest, until}
		}
	}
	return late, err
}

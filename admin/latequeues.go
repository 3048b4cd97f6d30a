package admin

import (
	"context"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/hookqueue"
)

// lateQueuesEvery spaces the looks at the queues' oldest events, each of which reads up to 200 payloads.
const lateQueuesEvery = 15 * time.Second

// lateQueues are the webhook queues whose oldest event has waited for [hookqueue.Late].
type lateQueues struct {
	readAt time.Time
	byName map[string]lateQueue
}

type lateQueue struct{ since, pausedUntil time.Time }

// mayBeLate reports whether events wait for an endpoint whose state does not explain it.
func mayBeLate(e client.WebhookEndpoint) bool {
	return e.Waiting > 0 && e.Enabled && e.FailingSince.IsZero() && e.PausedUntil.IsZero()
}

// readLateQueues keeps its last answer after a fault: the queues' stream is optional, and does not show whether NATS is up.
func (l *lookout) readLateQueues(ctx context.Context, seen *sight) {
	switch {
	case !slices.ContainsFunc(seen.endpoints, mayBeLate):
		seen.late.byName = nil
	case time.Since(seen.late.readAt) >= lateQueuesEvery:
		seen.late.readAt = time.Now()
		if err := keep(&seen.late.byName)(l.findLateQueues(ctx)); err != nil {
			l.Mesh.Logger().Debug().Err(err).Msg("cannot read the age of webhook queues")
		}
	}
}

func (l *lookout) findLateQueues(ctx context.Context) (map[string]lateQueue, error) {
	store := hookqueue.Of(l.Mesh)
	backlogs, err := store.Backlogs(ctx)
	backlogs = slices.DeleteFunc(backlogs, func(b hookqueue.Backlog) bool {
		return b.Oldest.IsZero() || l.Mesh.Now().Sub(b.Oldest) < hookqueue.Late
	})
	if err != nil || len(backlogs) == 0 {
		return nil, err
	}
	queues, err := store.List(ctx)
	late := make(map[string]lateQueue, len(backlogs))
	for _, b := range backlogs {
		late[b.Queue] = lateQueue{b.Oldest, queues[b.Queue].PausedUntil}
	}
	return late, err
}

package admin

import (
	"context"
	"fmt"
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
func (s *service) readLateQueues(ctx context.Context, seen *sight) {
	switch {
	case !slices.ContainsFunc(seen.endpoints, mayBeLate):
		seen.late.byName = nil
	case time.Since(seen.late.readAt) >= lateQueuesEvery:
		seen.late.readAt = time.Now()
		if err := keep(&seen.late.byName)(s.findLateQueues(ctx)); err != nil {
			s.Mesh.Logger().Debug().Err(err).Msg("cannot read the age of webhook queues")
		}
	}
}

func (s *service) findLateQueues(ctx context.Context) (map[string]lateQueue, error) {
	store := hookqueue.Of(s.Mesh)
	backlogs, err := store.Backlogs(ctx)
	backlogs = slices.DeleteFunc(backlogs, func(b hookqueue.Backlog) bool {
		return b.Oldest.IsZero() || s.Mesh.Now().Sub(b.Oldest) < hookqueue.Late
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

// addLateQueues names the late queues that no earlier cause explains, as a retrying event does.
func addLateQueues(o *client.Overview, seen *sight) {
	explained := map[string]bool{}
	for i := range o.Causes {
		if c := &o.Causes[i]; c.Count > c.Exhausted {
			explained[c.Subscription] = true
		}
	}
	for i := range seen.endpoints {
		e := &seen.endpoints[i]
		q, late := seen.late.byName[e.Subscription]
		if !late || !mayBeLate(*e) || explained[e.Subscription] {
			continue
		}
		c := client.Cause{
			Kind: "webhook", Code: client.EndpointFailing, ErrorCode: "queue_late", EndpointId: e.Id, Subscription: e.Subscription, Count: e.Waiting, Since: q.since.UTC(),
			Text: fmt.Sprintf("Endpoint %s is behind: %s pending.", e.Name, count(e.Waiting, "event")), NeedsPerson: true, Command: "doctor",
		}
		if q.pausedUntil.After(seen.at) {
			c.Text = fmt.Sprintf("Endpoint %s is paused until %s.", e.Name, q.pausedUntil.UTC().Format(time.RFC3339))
			c.NeedsPerson, c.Command = false, "webhooks show "+e.Id
		}
		o.Causes = append(o.Causes, c)
	}
}

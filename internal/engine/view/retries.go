package view

import (
	"context"
	"encoding/json"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/mirror"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// followRetries keeps the retry limits of all subscriptions up to date until ctx ends.
func (v *View) followRetries(ctx context.Context) {
	v.registry.Checkpoints.Source(floors.Retries.Key("*")).Follow(ctx, streamread.Follower{
		PollInterval: mirror.MaxAge,
		OnError: func(err error) {
			bus.LogTransient(v.bus.Log, err).Msg("cannot watch the subscriptions' retry limits, retrying")
		},
		OnMessage: func(msg *streamread.Message) {
			n := 0
			if msg.Deleted() || json.Unmarshal(msg.Data, &n) != nil {
				return
			}
			v.mu.Lock()
			defer v.mu.Unlock()
			v.retries[v.registry.Checkpoints.Key(msg.Subject)] = n
		},
	})
}

// Retries returns how many failures exhaust an event at its owner, as far as the view knows. maxRetries is the event's
// own limit, or 0 if it has none.
func (v *View) Retries(consumer string, maxRetries int) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	if n, known := v.retries[floors.Retries.Key(v.owners[consumer])]; known && maxRetries == 0 {
		return n
	}
	return mesh.MaxRetries(maxRetries)
}

package handler

import (
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// OriginalID returns the id of the event that a tap's copy stands for. It returns "" for any other event.
func OriginalID(e *mesh.Event) string {
	if id := taps.Original(e).ID; id != e.ID {
		return id
	}
	return ""
}

// IsRouted reports whether a row is a copy that a webhook router has passed on to the endpoints' queues. Such a row tells
// a user nothing, so lists and traces leave it out.
func IsRouted(r *store.Row) bool {
	return r.Status == outbox.StatusDispatched && taps.IsConsumerOf(r.Consumer, hookstream.RouterTap)
}

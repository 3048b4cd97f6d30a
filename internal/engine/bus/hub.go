package bus

import (
	"context"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
)

func (b *Bus) floors() *kv.Bucket { return kv.Open(b.JS, b.Names.FloorsBucket()) }

// CompareLimits records the max_payload of a hub, or compares a leaf node's with that record and warns of a problem.
// Only a JetStream with a domain can be a hub.
func (b *Bus) CompareLimits(ctx context.Context) {
	if problem, remedy := b.JS.Link(ctx).Problem(); problem != "" && !b.warnedOfLink.Swap(true) {
		advice.LeafPayload.Warn(&b.Log).Str("problem", problem).Str("remedy", remedy).Msg("large events may not pass the leaf node's link")
	}
	if !b.JS.AtJetStream() || b.Conn.ConnectedDomain() == "" || b.Role == mesh.RoleRelay || !b.JS.MayPublish(ctx, b.floors().Subject(floors.HubMaxPayload)) {
		return
	}
	_, err := kv.Change(ctx, b.floors(), floors.HubMaxPayload, func(limit *int, _ bool) bool {
		before := *limit
		*limit = int(b.Conn.MaxPayload())
		return *limit != before
	})
	if err != nil {
		b.Log.Debug().Err(err).Msg("cannot record the hub's max_payload")
	}
}

package erase

import (
	"context"
	"fmt"

	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/private/meshaccess"
)

// listedSources returns the ids of the outboxes that have had a relay or an admin server, and are not retired.
func (x *erasure) listedSources(ctx context.Context) (map[string]bool, error) {
	readers, err := meshaccess.Engine(x.Mesh).Registry.OutcomeReaders(ctx)
	if err != nil {
		return nil, fmt.Errorf("admin: list the outboxes: %w", err)
	}
	entries, err := kv.Under[outboxname.Entry](ctx, kv.Open(x.Mesh.JetStream(), x.Mesh.Names.AdminBucket()), outboxname.EntryKey)
	if err != nil {
		return nil, fmt.Errorf("admin: list the outboxes: %w", err)
	}
	listed := map[string]bool{}
	for _, r := range readers {
		listed[r.Source] = true
	}
	for _, e := range entries {
		listed[e.Source] = true
		for _, former := range e.Former {
			listed[former] = true
		}
	}
	return listed, nil
}

// spares reports whether a source is another outbox of the mesh. That outbox may use the same name for a different
// aggregate, and would republish a deleted message. A retired outbox is not spared: nobody else could erase its data.
func (x *erasure) spares(source string) bool {
	return x.listed[source] && !x.outbox.Accepts(source)
}

// wouldSkipForOriginal reports whether the database is a copy that shares unfinished work with its original. NATS
// stores a skip under the event's id, which both have.
func (x *erasure) wouldSkipForOriginal() bool {
	for id := range x.unfinished {
		if x.outbox.Unadopted() || len(x.outbox.Original) > 0 && x.sparedIDs[id] {
			return true
		}
	}
	return false
}

// belongsToAggregate reports whether an event belongs to the aggregate, and its source is not spared.
func (x *erasure) belongsToAggregate(id, source, aggregateType, aggregateID string) bool {
	if aggregateType != x.aggregateType || aggregateID != x.aggregateID {
		return false
	}
	if x.spares(source) {
		x.otherOutboxes[source] = true
		x.sparedIDs[id] = true
		return false
	}
	x.sentIDs[id] = true
	return true
}

// hasID reports whether entries that name only this id are to be erased. A clone has rows with the ids of its
// original's events, so a row does not count if NATS has the event only from a spared source.
func (x *erasure) hasID(id string) bool {
	return x.ids[id] && (x.sentIDs[id] || !x.sparedIDs[id])
}

package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
)

// listedSources returns the ids of the outboxes that have had a relay or an admin server, and are not retired.
func (x *erasure) listedSources(ctx context.Context) (map[string]bool, error) {
	readers, err := engine.Of(x.Mesh).Registry.OutcomeReaders(ctx)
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

var errOtherMesh = errors.New("admin: nothing was erased, because this outbox has had no relay on this mesh: " +
	"check that the database, NATS and the prefix belong together. If NATS has lost its store or is new, start a relay first")

// refuseOtherMesh fails if the outbox's relay has worked, but not on this mesh. The erasure would miss all messages,
// and those of the events that it skips would still be handled.
func (x *erasure) refuseOtherMesh(ctx context.Context) error {
	// Only source ids count, because servers that were made from one image share a location.
	isListed := func(id string) bool { return x.listed[id] && x.outbox.Owns(id) }
	if x.outbox.Unadopted() || slices.ContainsFunc(x.outbox.All(), isListed) {
		return nil
	}
	var created *time.Time
	if err := x.db().QueryRow(ctx, x.Schema.SQL(`select stream_created from {{schema}}.meta`)).Scan(&created); err != nil {
		return fmt.Errorf("admin: read table meta: %w", err)
	}
	if created == nil {
		return nil
	}
	stream, err := x.Mesh.JetStream().Stream(ctx, x.Mesh.Names.EventsStream())
	if err != nil {
		return fmt.Errorf("admin: open stream %s: %w", x.Mesh.Names.EventsStream(), err)
	}
	if !natsconn.SameOrCopyOf(stream.CachedInfo(), *created) { // a retired outbox and a clone are not listed either
		return errOtherMesh
	}
	return nil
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

// belongsToAggregate reports whether an event belongs to the aggregate, and neither its source nor its tenant is spared.
func (x *erasure) belongsToAggregate(id, source, aggregateType, aggregateID string) bool {
	if !x.isAggregate(aggregateType, aggregateID) || x.ofOtherTenants[id] {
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

func (x *erasure) isAggregate(aggregateType, aggregateID string) bool {
	return aggregateType == x.aggregateType && aggregateID == x.aggregateID
}

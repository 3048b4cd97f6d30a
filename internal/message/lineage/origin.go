package lineage

import (
	"context"
	"time"
)

// An Origin says when the event or command of a handler happened. Both of its times may be too late, so use the earlier.
type Origin struct {
	ID          string // the id that all copies of a published event share
	AggregateID string
	Time        time.Time     // by the writer's clock
	Age         time.Duration // how long ago the mesh stored it, by the mesh's clock
}

// Origin implements [Handled].
func (o Origin) Origin() Origin { return o }

// Handled is the event or command of a handler. Few handlers need its Origin, so that is made on demand.
type Handled interface{ Origin() Origin }

// OriginOf returns the origin of the work that a handler does for an aggregate. In a batch, that is the first event of
// the aggregate, or else the first of all. ok is false outside a handler.
func OriginOf(ctx context.Context, aggregateID string) (first Origin, ok bool) {
	if c, _ := ctx.Value(causeKey{}).(*handlerContext); c != nil && c.handled != nil {
		return c.handled.Origin(), true
	}
	b := BatchOf(ctx)
	if b == nil {
		return first, false
	}
	for _, event := range b.events {
		o, found := OriginOf(event, aggregateID)
		if found && o.AggregateID == aggregateID {
			return o, true
		}
		if found && (!ok || o.Time.Before(first.Time)) {
			first, ok = o, true
		}
	}
	return first, ok
}

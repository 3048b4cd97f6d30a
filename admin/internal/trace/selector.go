package trace

import (
	"jetmesh/internal/operator/published"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A selector is one indexed lookup. It has one field set, or an aggregate's id and type.
type selector struct{ id, key, aggregateType, aggregateID, traceID string }

func (s selector) written() outbox.Filter {
	return outbox.Filter{IdempotencyKey: s.key, AggregateType: s.aggregateType, AggregateID: s.aggregateID, TraceID: s.traceID}
}

func (s selector) scheduled() outbox.ScheduledFilter {
	return outbox.ScheduledFilter{ID: s.id, IdempotencyKey: s.key, AggregateType: s.aggregateType, AggregateID: s.aggregateID, TraceID: s.traceID}
}

func (s selector) published() published.Query {
	return published.Query{IdempotencyKey: s.key, AggregateType: s.aggregateType, AggregateID: s.aggregateID, TraceID: s.traceID}
}

func (s selector) commands() command.Filter {
	return command.Filter{IdempotencyKey: s.key, AggregateType: s.aggregateType, AggregateID: s.aggregateID, TraceID: s.traceID}
}

package trace

import (
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/saga/command"
)

// A selector is one indexed lookup. It has one field set, or an aggregate's id and type.
type selector struct{ id, key, aggregateType, aggregateID, traceID string }

func (s selector) written() operator.Filter {
	return operator.Filter{IdempotencyKey: s.key, AggregateType: s.aggregateType, AggregateID: s.aggregateID, TraceID: s.traceID}
}

func (s selector) scheduled() operator.ScheduledFilter {
	return operator.ScheduledFilter{ID: s.id, IdempotencyKey: s.key, AggregateType: s.aggregateType, AggregateID: s.aggregateID, TraceID: s.traceID}
}

func (s selector) published() published.Query {
	return published.Query{IdempotencyKey: s.key, AggregateType: s.aggregateType, AggregateID: s.aggregateID, TraceID: s.traceID}
}

func (s selector) commands() command.Filter {
	return command.Filter{IdempotencyKey: s.key, AggregateType: s.aggregateType, AggregateID: s.aggregateID, TraceID: s.traceID}
}

package outbox

import (
	"context"
	"fmt"

	"jetmesh/mesh"
)

// Unrecorded counts the failed and skipped events of consumers without an owner, by consumer, type, aggregate type and
// status. These events have no failure record, so an operator's decision is stored only in the row.
//
// Deprecated: [Schema.FailureSummary] counts all events that failed.
func (o Operator) Unrecorded(ctx context.Context) ([]mesh.Summary, error) {
	groups, err := o.schema().FailureSummary(ctx, o.DB, GroupFilter{})
	if err != nil || len(groups) == 0 {
		return nil, err
	}
	owners, err := o.Mesh.Owners(ctx)
	if err != nil {
		return nil, fmt.Errorf("outbox: sum up failed events: %w", err)
	}
	var list []mesh.Summary
	for _, g := range groups {
		if owners[g.Consumer] == "" {
			list = append(list, mesh.Summary{Consumer: g.Consumer, EventType: g.EventType, AggregateType: g.AggregateType, Status: g.Status,
				Total: g.Total, Retryable: g.Retryable, Exhausted: g.Exhausted, LastUpdatedAt: g.LastSeenAt})
		}
	}
	return list, nil
}

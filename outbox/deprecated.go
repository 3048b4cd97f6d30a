package outbox

import (
	"context"
	"fmt"

	"jetmesh/mesh"
)

// Unrecorded sums up failed and skipped events of consumers without an owner, by consumer, type, aggregate type
// and status: an operator's decision about them is stored in the row alone, since no subscription has a record.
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

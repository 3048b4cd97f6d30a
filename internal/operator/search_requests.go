package operator

import (
	"context"
	"fmt"
	"strings"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// The inner "offset 0" keeps the planner on the aggregate's index.
var selectRequests = `select ` + strings.Replace(store.HexColumns, "o.payload", "''", 1) + `
from unnest($1::text[], $2::text[], $3::text[], $4::text[]) as w (aggregate_id, consumer, event_type, key), lateral (
	select * from (select * from {{schema}}.outbox where aggregate_id = w.aggregate_id order by seq desc offset 0) e
	where e.consumer = w.consumer and e.event_type = w.event_type and e.headers ->> '` + flowstate.HeaderKey + `' = w.key limit 1) o`

// FlowRequests returns, without its payload, the latest row that has each event's aggregate id, consumer, type and
// flow key.
func (s Schema) FlowRequests(ctx context.Context, db Querier, like []mesh.Event) ([]store.Row, error) {
	if err := s.Check(); err != nil || len(like) == 0 {
		return nil, err
	}
	var aggregates, consumers, types, keys []string
	for i := range like {
		aggregates = append(aggregates, like[i].AggregateID)
		consumers = append(consumers, like[i].Consumer)
		types = append(types, like[i].Type)
		keys = append(keys, like[i].Headers[flowstate.HeaderKey])
	}
	db = WithOwnSettings(db)
	rows, err := store.QueryAll(ctx, db, store.ScanHexRow, s.SQL(selectRequests), aggregates, consumers, types, keys)
	if err == nil {
		err = s.markHeld(ctx, db, rows)
	}
	if err != nil {
		return nil, fmt.Errorf("outbox: read the requests of flows: %w", store.Schema(s).ExplainMissing(err))
	}
	return rows, nil
}

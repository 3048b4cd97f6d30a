package recovery

import (
	"context"
	"strings"

	"jetmesh/internal/flows/flowstate"
)

// selectWrittenAgain tells for each message whether a newer event stands for it. That event has its key, or is the same
// request of a flow. A published event counts before the relay has copied it; the key of a copy begins with its consumer.
const selectWrittenAgain = `
select array(
	select case when m.flow_key <> '' then exists (
			select from (select * from {{schema}}.outbox where aggregate_id = m.aggregate_id offset 0) o
			where o.event_type = m.type and o.headers ->> '` + flowstate.HeaderKey + `' = m.flow_key and o.headers ->> '` + flowstate.HeaderOp + `' = m.flow_op)
		else coalesce(
			(select true from {{schema}}.outbox where idempotency_key = m.key),
			(select true from {{schema}}.scheduled where idempotency_key = m.key),
			(select true from {{schema}}.topic_event where idempotency_key = m.published_key and event_type = m.type),
			(select true from {{schema}}.topic_scheduled where idempotency_key = m.published_key and event_type = m.type), false) end
	from unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::text[], $6::text[]) with ordinality m (type, aggregate_id, key, published_key, flow_key, flow_op, n)
	order by m.n)`

func findWrittenAgain(ctx context.Context, db database, events []VanishedEvent) (again []bool, err error) {
	var types, aggregates, keys, publishedKeys, flowKeys, flowOps []string
	for _, e := range events {
		var publishedKey string
		if e.ID != e.EventID {
			_, publishedKey, _ = strings.Cut(e.Key, ":")
		}
		types = append(types, e.Type)
		aggregates = append(aggregates, e.AggregateID)
		keys = append(keys, e.Key)
		publishedKeys = append(publishedKeys, publishedKey)
		flowKeys = append(flowKeys, e.event.Headers[flowstate.HeaderKey])
		flowOps = append(flowOps, e.event.Headers[flowstate.HeaderOp])
	}
	err = db.QueryRow(ctx, selectWrittenAgain, []any{types, aggregates, keys, publishedKeys, flowKeys, flowOps}, &again)
	return again, err
}

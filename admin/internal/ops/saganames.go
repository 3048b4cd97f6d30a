package ops

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
)

// A saga stores no aggregate. Without a Work.ID, the events of its trace may name one. A trace with more events than
// the query reads names none.
const sagaNames = `
select h.id::text, coalesce(h.request_id, ''), coalesce((
	select min(e.aggregate_id) from (
		(select aggregate_id from {{schema}}.outbox o where o.trace_id = h.trace_id and o.aggregate_type <> 'saga' limit 100)
		union all (select aggregate_id from {{schema}}.topic_event t where t.trace_id = h.trace_id limit 100)
	) e where $2 and h.request_id is null and h.trace_id <> ''
	having count(distinct e.aggregate_id) = 1 and count(*) < 100), '')
from {{schema}}.saga h where h.id = any($1::uuid[])`

// nameSagas says what each saga is about. The sagas are of use without that, so a failure leaves them unnamed.
func (s *Handlers) nameSagas(ctx context.Context, sagas []client.Saga) {
	if len(sagas) == 0 {
		return
	}
	ids := make([]string, len(sagas))
	for i := range sagas {
		ids[i] = sagas[i].Id
	}
	var id, workID, aggregateID string
	rows, _ := s.DB.Query(ctx, s.Schema.SQL(sagaNames), ids, access.ActorOf(ctx).May(access.ViewEvents))
	_, _ = pgx.ForEachRow(rows, []any{&id, &workID, &aggregateID}, func() error {
		named := &sagas[slices.Index(ids, id)]
		named.WorkId = workID
		named.AggregateId = aggregateID
		return nil
	})
}

package hookkeeper

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
	"jetmesh/internal/webhooks/endpoints"
)

// selectReceivedTypes stops at migration 50: an event that was written later may be internal, and still have a tenant.
var selectReceivedTypes = `
select distinct e.id, o.event_type
from jsonb_to_recordset($1::text::jsonb) e (id text, tenant text, consumers text[], match jsonb, since timestamptz)
join {{schema}}.outbox o on ` + tenant.OfSQL("o.headers") + ` = e.tenant
where o.consumer = any(e.consumers) and o.headers @> coalesce(e.match, '{}')
	and o.created_at between e.since and (select applied_at from {{schema}}.schema_addition where version = 50)`

// receivedTypes returns the types of the events that this outbox has sent to tenants' endpoints, by endpoint id.
func (k *Keeper) receivedTypes(ctx context.Context, list []*endpoints.Endpoint) (map[string][]string, error) {
	var asked []map[string]any
	for _, e := range list {
		asked = append(asked, map[string]any{"id": e.ID, "tenant": e.Tenant, "consumers": e.Consumers, "match": e.Match, "since": e.CreatedAt})
	}
	data, err := json.Marshal(asked)
	if err != nil {
		return nil, fmt.Errorf("admin: encode webhook endpoints: %w", err)
	}
	o, types := k.deps.Operator, map[string][]string{}
	rows, err := readcommitted.DB{Pool: o.DB}.Query(ctx, cmp.Or(o.Schema, operator.DefaultSchema).SQL(selectReceivedTypes), string(data))
	if err == nil {
		var id, eventType string
		_, err = pgx.ForEachRow(rows, []any{&id, &eventType}, func() error {
			types[id] = append(types[id], eventType)
			return nil
		})
	}
	if err != nil {
		return nil, fmt.Errorf("admin: read the types that webhook endpoints have received: %w", err)
	}
	return types, nil
}

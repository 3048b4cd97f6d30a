package hooktaps

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
	"jetmesh/outbox"
	"jetmesh/webhook/endpoints"
)

// selectReceivedTypes stops at an endpoint's last request: a later event may be an internal one.
var selectReceivedTypes = `
select distinct e.id, o.event_type
from jsonb_to_recordset($1::text::jsonb) e (id text, tenant text, consumers text[], match jsonb, since timestamptz, until timestamptz)
join {{schema}}.outbox o on ` + tenant.OfSQL("o.headers") + ` = e.tenant
where o.consumer = any(e.consumers) and o.published_at between e.since and e.until and o.headers @> coalesce(e.match, '{}')`

// receivedTypes returns the types of the events that this outbox has sent to tenants' endpoints, by endpoint id.
func (t *Reconciler) receivedTypes(ctx context.Context, lastRequest map[*endpoints.Endpoint]time.Time) (map[string][]string, error) {
	var asked []map[string]any
	for e, until := range lastRequest {
		asked = append(asked, map[string]any{"id": e.ID, "tenant": e.Tenant, "consumers": e.Consumers, "match": e.Match, "since": e.CreatedAt, "until": until})
	}
	data, err := json.Marshal(asked)
	if err != nil {
		return nil, fmt.Errorf("admin: encode webhook endpoints: %w", err)
	}
	o, types := t.deps.Operator, map[string][]string{}
	rows, err := readcommitted.DB{Pool: o.DB}.Query(ctx, cmp.Or(o.Schema, outbox.DefaultSchema).SQL(selectReceivedTypes), string(data))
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

package doctor

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/tenant"
)

// misspeltTenantSQL finds the latest of the newest events that spells the header tenant in another case.
const misspeltTenantSQL = `
select o.event_type, name
from (select seq, event_type, headers, created_at from {{schema}}.outbox order by seq desc limit 1000) o, jsonb_object_keys(o.headers) name
where o.created_at > now() - interval '1 day' and lower(name) = '` + tenant.Header + `' and name <> '` + tenant.Header + `' and coalesce(o.headers ->> '` + tenant.Header + `', '') = ''
order by o.seq desc limit 1`

// checkTenantHeader reports events whose writer meant to name a tenant. A writer in SQL sees no warning in a log.
var checkTenantHeader = check{"outbox.tenant_header", func(ctx context.Context, e *examination) ([]Finding, error) {
	var eventType, name string
	err := e.read(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, e.Schema.SQL(misspeltTenantSQL)).Scan(&eventType, &name)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return []Finding{ok("a recent event of type %s has the header %s, so it has no tenant: it reaches no tenant's webhook, and another tenant's event with its key is dropped", eventType, name).
		level(Warning, "write the header as tenant, in lower case; this finding ends a day later").fact("type", eventType).fact("header", name).advises(advice.TenantHeader).stopsWork()}, nil
}}

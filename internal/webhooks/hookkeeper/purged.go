package hookkeeper

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

const writtenPurgedUntil = `select max((purged_written ->> c)::timestamptz) from {{schema}}.meta, unnest($1::text[]) c`

// copiesPurgedUntil looks for events in the log whose copy is gone. Where the log is purged too, copies may be gone up to
// the oldest one that is left.
const copiesPurgedUntil = `
select date_trunc('second', max(greatest((
	select max(e.numbered_at) from {{schema}}.topic_event e
	where e.event_type = s.event_type and e.position <= s.place and e.numbered_at >= greatest($3, s.start_at) and e.numbered_at < $4
		and e.content_type <> '` + mesh.ErasedContentType + `'
		and not exists (select from unnest($5::text[], $6::text[]) h (name, value) where e.headers ->> h.name is distinct from h.value)
		and not exists (select from {{schema}}.outbox o where o.id = {{schema}}.topic_copy_id(e.id, $1, 0))
), (
	select least(t.purged_until, (select min(settled_at) from {{schema}}.outbox where consumer = $1 and status = 'dispatched'))
	from {{schema}}.topic t where t.event_type = s.event_type and t.purged_until >= greatest($3, s.start_at)
)))) + interval '1 s'
from {{schema}}.topic_subscriber s where s.consumer = $1 and s.event_type = any($2) and not s.removed`

// PurgedUntil returns a time from which none of an endpoint's events in [from, to) is purged, or zero. It is an upper
// bound: of written events, the outbox notes only the consumer and the hour in which they were settled.
func PurgedUntil(ctx context.Context, o operator.Operator, e *endpoints.Endpoint, from, to time.Time) (time.Time, error) {
	o.Schema = cmp.Or(o.Schema, operator.DefaultSchema)
	if err := o.Schema.Check(); err != nil {
		return time.Time{}, err
	}
	db := readcommitted.DB{Pool: o.DB}
	var written, copies pgtype.Timestamptz
	err := db.QueryRow(ctx, o.Schema.SQL(writtenPurgedUntil), e.Consumers).Scan(&written)
	if err == nil && e.TakesTopics() {
		var names, values []string
		for name, value := range e.Headers() {
			names = append(names, name)
			values = append(values, value)
		}
		err = db.QueryRow(ctx, o.Schema.SQL(copiesPurgedUntil), endpoints.TopicsConsumer, e.Types, from, to, names, values).Scan(&copies)
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("admin: look for purged events of endpoint %s: %w", e.ID, err)
	}
	if copies.Time.After(written.Time) {
		return copies.Time, nil
	}
	return written.Time, nil
}

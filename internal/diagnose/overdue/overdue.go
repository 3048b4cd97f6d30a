package overdue

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/outbox"
)

// The reasons why a due event is still waiting. The overview reports them as the errorCode of a cause.
const (
	KeyTaken = "scheduled_key_taken" // an event with another consumer, type, aggregate or tenant has the same key or id
	KeyHeld  = "scheduled_key_held"  // an open transaction has written the same key or id
	NotMoved = "scheduled_not_moved" // no relay has moved the event yet
)

// A Group summarizes the events that are overdue for the same reason.
type Group struct {
	Reason string
	Count  int
	More   bool // counting stopped at the limit, so Count is a lower bound

	// These fields describe the earliest of the counted events.
	ID, Consumer, Type string // a scheduled publish has no consumer
	Due                time.Time
	Late               time.Duration // time since Due, by the database's clock
	// For KeyTaken, the event that holds the key:
	HolderID, HolderConsumer, HolderType string
}

const maxCounted = 1000

// findSQL reads at most $1 events of each kind. A taken key stays taken for days, so that reason is reported at once;
// the other reasons are reported after a minute.
const findSQL = `
with due as (
	select b.*, count(*) over (partition by blocked_by) as counted from unnest(array['key', 'transaction']) reason, lateral (
		select id, idempotency_key, consumer, event_type, not_before, write_order, blocked_by from {{schema}}.scheduled
		where blocked_by = reason and not_before <= now() order by retry_at, write_order limit $1) b
	union all
	select *, count(*) over () from (
		select id, idempotency_key, consumer, event_type, not_before, write_order, blocked_by from {{schema}}.scheduled
		where retry_at is null and blocked_by is null and not_before <= now() order by not_before, write_order limit $1) q
),
explained as (
	select due.*, holder.*, case when holder_id is not null then '` + KeyTaken + `'
		when not_before > now() - interval '1 minute' then null
		when blocked_by = 'transaction' then '` + KeyHeld + `'
		when blocked_by is null then '` + NotMoved + `' end as reason
	from due left join lateral (
		select * from (
			select id, consumer, event_type from {{schema}}.outbox where id = due.id union all
			select id, consumer, event_type from {{schema}}.outbox where idempotency_key = due.idempotency_key offset 0) o
		where due.blocked_by = 'key' or (o.consumer, o.event_type) <> (due.consumer, due.event_type) limit 1) holder (holder_id, holder_consumer, holder_type) on true
)
select distinct on (reason) reason, count(*) over same, max(counted) over same = $1, id::text, consumer, event_type, not_before,
	(extract(epoch from now() - not_before) * 1e9)::bigint, coalesce(holder_id::text, ''), coalesce(holder_consumer, ''), coalesce(holder_type, '')
from explained where reason is not null window same as (partition by reason) order by reason, not_before, write_order`

// findPublishesSQL reads at most $1 scheduled publishes that are a minute late. Only a missing relay or an open
// transaction delays them: if their key is taken, they enter the log under another.
const findPublishesSQL = `
select '` + NotMoved + `', count(*) over (), count(*) over () = $1, id::text, '', event_type, not_before,
	(extract(epoch from now() - not_before) * 1e9)::bigint, '', '', ''
from (select id, event_type, not_before, write_order from {{schema}}.topic_scheduled
	where not_before <= now() - interval '1 minute' order by not_before, write_order limit $1) due
order by not_before, write_order limit 1`

// Find returns one group for each reason that applies. The transaction should have enable_seqscan and enable_bitmapscan
// off.
func Find(ctx context.Context, tx pgx.Tx, schema outbox.Schema) ([]Group, error) {
	groups, err := queryGroups(ctx, tx, schema.SQL(findSQL))
	if err != nil {
		return nil, err
	}
	var readable bool // the role may lack the grant
	err = tx.QueryRow(ctx, schema.SQL(`select has_table_privilege(to_regclass('{{schema}}.topic_scheduled'), 'select') is true`)).Scan(&readable)
	if err != nil || !readable {
		return groups, err
	}
	publishes, err := queryGroups(ctx, tx, schema.SQL(findPublishesSQL))
	i := slices.IndexFunc(groups, func(g Group) bool { return g.Reason == NotMoved })
	if i < 0 || len(publishes) == 0 {
		return append(groups, publishes...), err
	}
	earlier, later := groups[i], publishes[0]
	if later.Due.Before(earlier.Due) {
		earlier, later = later, earlier
	}
	earlier.Count += later.Count
	earlier.More = earlier.More || later.More
	groups[i] = earlier
	return groups, nil
}

func queryGroups(ctx context.Context, tx pgx.Tx, statement string) ([]Group, error) {
	rows, _ := tx.Query(ctx, statement, maxCounted) // CollectRows returns the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (g Group, err error) {
		err = row.Scan(&g.Reason, &g.Count, &g.More, &g.ID, &g.Consumer, &g.Type, &g.Due, (*int64)(&g.Late), &g.HolderID, &g.HolderConsumer, &g.HolderType)
		return g, err
	})
}

// Subject describes the group's earliest event, for use as the subject of a sentence.
func (g Group) Subject() string {
	if g.Consumer == "" {
		return fmt.Sprintf("scheduled event %s (%s for its subscribers)", g.ID, g.Type)
	}
	return fmt.Sprintf("scheduled event %s (%s for %s)", g.ID, g.Type, g.Consumer)
}

// Why gives the reason as a clause, with the number of events if there are several.
func (g Group) Why() string {
	why := "no relay has moved it to the outbox"
	switch g.Reason {
	case NotMoved:
		why += ", because none runs or an open transaction holds it or its key"
	case KeyTaken:
		why = fmt.Sprintf("its key belongs to event %s (%s for %s)", g.HolderID, g.HolderType, g.HolderConsumer)
	case KeyHeld:
		why = "an open transaction has written its key"
	}
	switch {
	case g.Count == 1:
		return why
	case g.More:
		return fmt.Sprintf("%s; at least %d events wait like this", why, g.Count)
	}
	return fmt.Sprintf("%s; %d events wait like this", why, g.Count)
}

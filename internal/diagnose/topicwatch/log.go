package topicwatch

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
	"jetmesh/outbox"
)

// A Log is the state of one outbox's published events, as its database shows it.
type Log struct {
	// Unnumbered events have no position in the log yet. Due events are scheduled and past their time. Uncopied events
	// are in the log, but not yet copied for a subscriber.
	Unnumbered, Due, Uncopied Backlog

	schema    outbox.Schema
	state     operator.State
	ungranted []string // roles that may purge the outbox, as a relay does, but lack a grant on the log
	readAt    time.Time
}

// A Backlog is a number of waiting events and the age of the oldest.
type Backlog struct {
	Events int64 // up to maxCounted; for Log.Uncopied, 1 if there is any
	Age    time.Duration
}

const maxCounted = 10_000

// logReadableSQL is false for a user without the grants.
const logReadableSQL = `
select bool_and(coalesce(has_table_privilege(to_regclass($1::text || '.' || name), 'select'), false))
from unnest(array['topic_event', 'topic_scheduled', 'topic_subscriber']) name`

const backlogsSQL = `
with ages (kind, at) as (
	select 0, created_at from (select created_at from {{schema}}.topic_event where position is null order by seq limit $1) e
	union all
	select 1, not_before from (select not_before from {{schema}}.topic_scheduled where not_before <= now() order by not_before limit $1) s
	union all
	select 2, min(e.numbered_at) from {{schema}}.topic_subscriber s, lateral (
		select numbered_at from {{schema}}.topic_event e where e.event_type = s.event_type and e.position > s.place order by e.position limit 1) e
	where not s.removed
)
select kind, count(*), (extract(epoch from now() - min(at)) * 1e9)::bigint from ages where at is not null group by kind`

const rolesWithoutGrantSQL = `
select coalesce(array_agg(distinct grantee::regrole::text), '{}')
from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
where oid = ($1::text || '.outbox')::regclass and privilege_type = 'DELETE' and grantee <> 0 and exists (
	select from (values ('topic_event', 'select insert update delete'), ('topic_scheduled', 'select update delete'),
		('topic', 'select insert update'), ('topic_subscriber', 'select insert update')) t (name, needed), unnest(string_to_array(needed, ' ')) privilege
	where not has_table_privilege(grantee, $1::text || '.' || name, privilege))`

// ReadLog reads the state of the log. It is empty if the user may not read the log. The transaction should
// have enable_seqscan and enable_bitmapscan off.
func ReadLog(ctx context.Context, tx pgx.Tx, schema outbox.Schema) (Log, error) {
	l, name := Log{schema: schema, readAt: time.Now()}, schema.SQL("{{schema}}")
	var allowed bool
	if err := tx.QueryRow(ctx, logReadableSQL, name).Scan(&allowed); err != nil || !allowed {
		return l, err
	}
	var kind int
	var b Backlog
	rows, _ := tx.Query(ctx, schema.SQL(backlogsSQL), maxCounted) // ForEachRow returns the error
	found, err := pgx.ForEachRow(rows, []any{&kind, &b.Events, (*int64)(&b.Age)}, func() error {
		*[]*Backlog{&l.Unnumbered, &l.Due, &l.Uncopied}[kind] = b
		return nil
	})
	if err != nil || found.RowsAffected() == 0 {
		return l, err
	}
	if l.state, err = operator.Schema(schema).State(ctx, tx); err != nil {
		return l, err
	}
	return l, tx.QueryRow(ctx, rolesWithoutGrantSQL, name).Scan(&l.ungranted)
}

// Stall explains why events have waited for the relay for longer than patience. m is nil if NATS could not be read.
func (l Log) Stall(m *Mesh, patience time.Duration) (p Problem, stalled bool) {
	lease := l.state.Lease
	active := lease.Held() && !lease.Void()
	reporting := m != nil && slices.ContainsFunc(m.Reports, func(r subscribers.Report) bool {
		return r.Source == l.state.Source && r.Epoch == lease.Epoch
	})
	age := max(l.Unnumbered.Age, l.Due.Age)
	// If the active relay reports on topics, uncopied events are the subscriber's problem.
	if !active || m != nil && !reporting {
		age = max(age, l.Uncopied.Age)
	}
	if age <= patience {
		return p, false
	}
	p.Events = l.Unnumbered.Events + l.Due.Events
	p.Since = l.readAt.Add(-age)
	switch {
	case p.Events == 0:
		p.Text = "published events wait"
	case p.Events >= maxCounted || l.Uncopied.Events > 0:
		p.Text = "at least "
		fallthrough
	default:
		p.Text += quantity.Of(p.Events, "published event") + " waiting"
	}
	switch {
	case !active:
		p.Reason = NoRelay
		p.Advice = "run `jetmesh serve`"
		p.Text += ": no active relay"
	case len(l.ungranted) > 0:
		p.Reason = NoGrant
		p.Text += fmt.Sprintf(": database user %s lacks a grant on the tables of topics", joinFirstFew(l.ungranted))
		p.Advice = fmt.Sprintf("if that is the relay's user: `grant select, insert, update, delete on %[1]s.topic_event, %[1]s.topic_scheduled, %[1]s.topic, %[1]s.topic_subscriber to %[2]s`",
			l.schema, l.ungranted[0])
	case reporting:
		p.Reason = RelayFailing
		p.Advice = "see that relay's log, which names the failing step"
		p.Text += fmt.Sprintf(": the active relay %s does not move them into the log", lease.Holder)
	default:
		p.Reason = RelayFailing
		p.Advice = "that is usual just after a start or a restore; if it lasts, see that relay's log"
		p.Text += fmt.Sprintf(": the relay %s has not begun to work on them", lease.Holder)
		if m == nil {
			p.Text += ", or it cannot reach NATS"
		}
	}
	return p, true
}

package operator

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/outbox/inbox"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
)

// A Database locates an outbox, or the inbox of handlers made with outbox.Handle. A zero field defaults to the [Operator]'s.
type Database struct {
	DB     *pgxpool.Pool
	Schema Schema
}

func (o Operator) database() Database { return Database{o.DB, o.schema()} }

func (d Database) or(other Database) Database {
	return Database{cmp.Or(d.DB, other.DB), cmp.Or(d.Schema, other.Schema)}
}

func (d Database) db() readcommitted.DB { return readcommitted.DB{Pool: d.DB} }

func (d Database) name() string {
	return fmt.Sprintf("schema %s of database %s", d.Schema, pooler.Target(d.DB).Database)
}

// require checks that a table exists and that the user has the given privileges on it.
func (d Database) require(ctx context.Context, table string, rights ...string) error {
	if err := d.Schema.Check(); err != nil {
		return err
	}
	for _, right := range rights {
		var has *bool
		var user string
		err := d.db().QueryRow(ctx, `select has_table_privilege(to_regclass($1)::oid, $2), current_user::text`, d.Schema.SQL("{{schema}}."+table), right).Scan(&has, &user)
		switch {
		case err != nil:
			return fmt.Errorf("outbox: inspect %s: %w", d.name(), err)
		case has == nil:
			return fmt.Errorf("outbox: %s has no table %s: check the URL, or run `jetmesh migrate up` there", d.name(), table)
		case !*has:
			return fmt.Errorf("outbox: user %s lacks a right in %s: connect as the schema's owner, or `grant %s on %s.%s to %[1]s`", user, d.name(), right, d.Schema, table)
		}
	}
	return nil
}

const inboxCopyBatch = 5000

const selectInboxPage = `
select event_type, key, event_id, handled_at, aggregate, digest from {{schema}}.inbox
where subscription = $1 and consumer = $2 and (event_type, key) > ($3, $4) and handled_at >= $5 order by event_type, key limit $6`

const insertInboxPage = `
insert into {{schema}}.inbox (subscription, consumer, event_type, key, event_id, handled_at, aggregate, digest)
select $1, $2, * from unnest($3::text[], $4::text[], $5::text[], $6::timestamptz[], $7::bigint[], $8::bigint[]) on conflict do nothing`

// copyNotes copies a consumer's inbox notes (the rows that record handled events) from one subscription to another,
// starting at since. It returns the number of new notes.
func (d Database) copyNotes(ctx context.Context, into Database, from, to, consumer string, since time.Time) (copied int64, err error) {
	var eventType, key, id string // key of the last inbox row read, where the next page starts
	var at time.Time
	var aggregate, digest pgtype.Int8
	for {
		var types, keys, ids []string
		var times []time.Time
		var aggregates, digests []pgtype.Int8
		rows, err := d.db().Query(ctx, d.Schema.SQL(selectInboxPage), from, consumer, eventType, key, since, inboxCopyBatch)
		if err == nil {
			_, err = pgx.ForEachRow(rows, []any{&eventType, &key, &id, &at, &aggregate, &digest}, func() error {
				types = append(types, eventType)
				keys = append(keys, key)
				ids = append(ids, id)
				times = append(times, at)
				aggregates = append(aggregates, aggregate)
				digests = append(digests, digest)
				return nil
			})
		}
		if err != nil {
			return copied, fmt.Errorf("outbox: read the inbox in %s: %w", d.name(), err)
		}
		tag, err := into.db().Exec(ctx, into.Schema.SQL(insertInboxPage), to, consumer, types, keys, ids, times, aggregates, digests)
		if err != nil {
			return copied, fmt.Errorf("outbox: write the inbox in %s: %w", into.name(), err)
		}
		copied += tag.RowsAffected()
		if len(keys) < inboxCopyBatch {
			return copied, nil
		}
	}
}

const selectInboxWriters = `
select array(select virtualtransaction from pg_locks
	where relation = '{{schema}}.inbox'::regclass and mode = 'RowExclusiveLock' and ($1::text[] is null or virtualtransaction = any($1))
		and database = (select oid from pg_database where datname = current_database()))`

// awaitHandlers waits until the open transactions of outbox.Handle handlers have ended. It takes no lock, so new handlers can
// start.
func (d Database) awaitHandlers(ctx context.Context, wait time.Duration) error {
	var open []string
	for began := time.Now(); ; {
		if err := d.db().QueryRow(ctx, d.Schema.SQL(selectInboxWriters), open).Scan(&open); err != nil {
			return fmt.Errorf("outbox: look for running handlers in %s: %w", d.name(), err)
		}
		if len(open) == 0 {
			return nil
		}
		if time.Since(began) > wait {
			return refuseMove("after %s, %s a transaction open in %s: nothing was changed; wait longer", wait,
				quantity.Phrase(len(open), "handler still has", "handlers still have"), d.name())
		}
		if err := store.Throttle(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

// forgetNotes deletes the inbox notes of some events, so that the subscription's outbox.Handle handlers run again for them.
func (d Database) forgetNotes(ctx context.Context, subscription string, rows []store.Row) (n int, err error) {
	var subscriptions, consumers, types, keys, aggregates, digests []string
	for _, r := range rows {
		if r.Purged() {
			continue
		}
		cause, _ := lineage.Split(r.TraceState)
		digest := action.DigestOf(&mesh.Event{Cause: cause.Lasting()})
		noted := taps.Original(&r.Event)
		for _, key := range inbox.Keys(noted) {
			subscriptions = append(subscriptions, subscription)
			consumers = append(consumers, noted.Consumer)
			types = append(types, r.Type)
			keys = append(keys, key)
			aggregates = append(aggregates, inbox.Aggregate(&r.Event))
			digests = append(digests, fmt.Sprint(int64(digest)))
		}
	}
	if err := d.db().QueryRow(ctx, d.Schema.SQL(store.DeleteInboxNotes), subscriptions, consumers, types, keys, aggregates, digests).Scan(&n); err != nil {
		return 0, fmt.Errorf("outbox: delete inbox notes in %s: %w", d.name(), err)
	}
	return n, nil
}

// RenameInbox moves a renamed subscription's inbox notes to the new name, and returns how many it moved. It is safe to
// run again.
func (s Schema) RenameInbox(ctx context.Context, db *pgxpool.Pool, from, to string) (int64, error) {
	if err := s.Check(); err != nil {
		return 0, err
	}
	tag, err := readcommitted.DB{Pool: db}.Exec(ctx, s.SQL(`
		update {{schema}}.inbox i set subscription = $2 where subscription = $1 and not exists (
			select from {{schema}}.inbox o where (o.subscription, o.consumer, o.event_type, o.key) = ($2, i.consumer, i.event_type, i.key))`), from, to)
	if err != nil {
		return 0, fmt.Errorf("outbox: carry the inbox of %s over to %s: %w", from, to, err)
	}
	return tag.RowsAffected(), nil
}

const countInboxRows = `
select count(*) from {{schema}}.inbox i join unnest($3::text[], $4::text[]) as u (event_type, key) using (event_type, key)
where i.subscription = $1 and i.consumer = $2`

// countNotes counts the events that a subscription's outbox.Handle handlers will skip.
func (d Database) countNotes(ctx context.Context, subscription, consumer string, events []mesh.Event) (n int, err error) {
	types, keys := make([]string, len(events)), make([]string, len(events))
	for i := range events {
		noted := taps.Original(&events[i])
		consumer = noted.Consumer
		types[i] = noted.Type
		keys[i] = inbox.Key(noted)
	}
	err = d.db().QueryRow(ctx, d.Schema.SQL(countInboxRows), subscription, consumer, types, keys).Scan(&n)
	if err != nil && store.SQLState(err) != pgerrcode.InsufficientPrivilege { // a refill must work without access to the inbox
		return 0, fmt.Errorf("outbox: read the inbox in %s: %w", d.name(), err)
	}
	return n, nil
}

// CopyNotes copies a consumer's inbox notes from one subscription to another.
func (o Operator) CopyNotes(ctx context.Context, from, to, consumer string) error {
	_, err := o.database().copyNotes(ctx, o.database(), from, to, consumer, time.Time{})
	return err
}

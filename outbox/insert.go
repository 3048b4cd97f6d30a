package outbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// An insertTarget is where events are inserted: the outbox, or the log of published events.
type insertTarget struct {
	table               string
	notice              string // NOTIFY payload that tells the relay which table has new events
	rows, scheduledRows string // SQL for the target's events and scheduled events, with the outbox's columns
	// The target's versions of the statements insertOne, insert, insertScheduled and debounceOne.
	one, many, scheduled, debounced string
	// delivered returns the largest form in which a handler can receive the event. Validation checks that form.
	delivered func(*mesh.Event) (*mesh.Event, error)
	// keepsOwnHeaders is for an edited event, which keeps the headers that the mesh has added to its original.
	keepsOwnHeaders bool
}

var outboxTarget = &insertTarget{
	table: "outbox", notice: store.WrittenNotice, rows: "{{schema}}.outbox", scheduledRows: scheduledRows,
	one: insertOne, many: insert, scheduled: insertScheduled, debounced: debounceOne,
	delivered: func(e *mesh.Event) (*mesh.Event, error) {
		if e.Consumer == "" && e.Type != "" {
			return e, errors.Join(e.Validate(), errors.New("an event without a subscriber is for Publish; to write it, use the topic's For(subscriber).New"))
		}
		return e, nil
	},
}

// insertOne writes one event if its size, $1, fits the server's max_payload. It exists because Postgres takes longer to
// set up the plan of [insert] than to write one row. {{payload}} is the driver's expression for the payload.
const insertOne = `
insert into {{schema}}.outbox (` + store.WrittenColumns + `)
select $2::uuid, $3::text, $4::text, $5::text, $6::text, $7::text, {{payload}}, $9::text, $10::jsonb, $11::text, $12::int, $13::timestamptz
` + fromStateIfSizeFits + `
on conflict do nothing
returning ` + insertedColumns

// insertedColumns are returned for each new event. The id and the time come as text, which pgx scans into strings
// fastest. The last is true if an insert of the transaction has left a sleeping relay for [Client.InTx] to wake.
const insertedColumns = `id::text, seq, encode(timestamptz_send(created_at), 'hex'), (current_setting('jetmesh.wake', true) = 'on') is true`

// fromStateIfSizeFits yields one row if the largest event, of size $1, fits. It also assigns the transaction id before
// any row takes its seq. The relay relies on that order to decide when a gap in the seqs can no longer be filled.
const fromStateIfSizeFits = `from ` + store.WriterState + ` where max_payload >= $1::int and pg_current_xact_id() is not null and ` + writerSettings + ` {{wake}}`

// insertInputCTE is the start of the statements that write several events. {{input}} is the driver's select of the
// events, with parameters from $2 on.
const insertInputCTE = `
with fits as materialized (select ` + fromStateIfSizeFits + ` limit 1),
input (` + store.WrittenColumns + `, ord) as (
	{{input}}
)`

// insert writes several events, or none if one is too large.
const insert = insertInputCTE + `
insert into {{schema}}.outbox (` + store.WrittenColumns + `)
select ` + store.WrittenColumns + ` from fits, input order by ord
on conflict do nothing
returning ` + insertedColumns

// insertScheduled replaces insert if any event has a NotBefore. Other calls do not touch table scheduled, and need no
// privilege on it. {{times}} is a JSON list with a time, or "", for each event.
const insertScheduled = insertInputCTE + `,
timed as materialized (
	select i.*, nullif(t.at, '')::timestamptz as not_before
	from fits, input i join json_array_elements_text({{times}}::json) with ordinality t (at, ord) using (ord)
),
at_once as (
	insert into {{schema}}.outbox (` + store.WrittenColumns + `)
	select ` + store.WrittenColumns + ` from timed where not_before is null order by ord
	on conflict do nothing
	returning id, seq, created_at, idempotency_key
),
later as (
	insert into {{schema}}.scheduled (not_before, ` + store.WrittenColumns + `)
	select not_before, ` + store.WrittenColumns + ` from timed t where not_before is not null
		and not exists (select from {{schema}}.outbox o where o.id = t.id)
		and not exists (select from {{schema}}.outbox o where o.idempotency_key = t.idempotency_key)
		and not exists (select from at_once o where o.idempotency_key = t.idempotency_key)
	order by ord
	on conflict do nothing
	returning id, created_at
)
select ` + insertedColumns + ` from (select id, seq, created_at from at_once union all select id, 0, created_at from later) written`

func isScheduled(e mesh.Event) bool { return !e.NotBefore.IsZero() }

// withWake completes a statement. {{wake}} becomes a condition that is always true. If the relay sleeps, it notifies
// the relay, or without wake only notes the fact.
func (s Schema) withWake(to *insertTarget, statement string, wake bool) string {
	condition := `and case when relay_asleep then set_config('jetmesh.wake', 'on', true) is not null else true end`
	if wake {
		condition = `and case when relay_asleep and current_setting('jetmesh.notify', true) is distinct from 'off'
		then pg_notify('` + s.channel() + `', '` + to.notice + `') is not null else true end`
	}
	return s.SQL(strings.Replace(statement, "{{wake}}", condition, 1))
}

// writerSettings is a condition that is always true. It makes the commit wait for the disk, so that no event is handled
// before its transaction is durable. It also keeps a vanished writer from holding its keys for hours.
const writerSettings = `(` + readcommitted.DurableCommitSQL + `) is distinct from '' and ` + readcommitted.KeepsAlive

// write writes prepared events. If it returns a [*TakenError], the other events are still written.
func (s Schema) write(ctx context.Context, d driver, in *writeInput, notify bool) ([]Written, error) {
	written, err := s.writeNew(ctx, d, in, notify)
	if err != nil {
		return nil, err
	}
	return written, takenErrors(in.events, written)
}

// writeNew inserts the new events, and reads the rows of those that already exist.
func (s Schema) writeNew(ctx context.Context, d driver, in *writeInput, notify bool) (_ []Written, err error) {
	defer func() { in.endSpans(err) }()
	if in.debounces != nil {
		return s.writeDebounced(ctx, d, in, notify)
	}
	written, err := s.insert(ctx, d, in, notify)
	if err != nil {
		return nil, err
	}
	if err := s.findExisting(ctx, d, in, written); err != nil {
		return nil, err
	}
	return written, nil
}

// insertOneCache caches the final SQL of [insertOne] for each of its variants. Building it on each call took a tenth of
// Write's client time.
var insertOneCache sync.Map

type insertOneCacheKey struct {
	schema  Schema
	to      *insertTarget
	payload string
	wake    bool
}

func (k insertOneCacheKey) statement() string {
	statement, known := insertOneCache.Load(k)
	if !known {
		statement = k.schema.withWake(k.to, strings.Replace(k.to.one, "{{payload}}", k.payload, 1), k.wake)
		insertOneCache.Store(k, statement)
	}
	return statement.(string)
}

// insertFor chooses the statement for the events.
func (s Schema) insertFor(d driver, in *writeInput, notify bool) (statement string, args []any, err error) {
	scheduled := slices.ContainsFunc(in.events, isScheduled)
	if len(in.events) == 1 && !scheduled {
		e := &in.events[0]
		expression, payload := d.payload(e.Payload)
		var key any
		if e.IdempotencyKey != "" {
			key = e.IdempotencyKey
		}
		return insertOneCacheKey{s, in.to, expression, notify}.statement(), []any{in.largest, e.ID, e.Consumer, e.Type, e.AggregateType, e.AggregateID,
			key, payload, e.ContentType, in.headers[0], e.TraceID, store.MaxRetriesColumn(e), timeText(e.Time)}, nil
	}
	input, args, err := d.input(in)
	if err != nil {
		return "", nil, err
	}
	statement = in.to.many
	args = append([]any{in.largest}, args...)
	if scheduled {
		times := make([]string, len(in.events))
		for i, e := range in.events {
			if isScheduled(e) {
				times[i] = *timeText(e.NotBefore)
			}
		}
		args = append(args, jsonText(times))
		statement = strings.Replace(in.to.scheduled, "{{times}}", fmt.Sprint("$", len(args)), 1)
	}
	wake := notify && slices.ContainsFunc(in.events, func(e mesh.Event) bool { return !isScheduled(e) })
	return s.withWake(in.to, strings.Replace(statement, "{{input}}", input, 1), wake), args, nil
}

// insert runs the insert. It sets Existed for every event that was not inserted.
func (s Schema) insert(ctx context.Context, d driver, in *writeInput, notify bool) ([]Written, error) {
	statement, args, err := s.insertFor(d, in, notify)
	if err != nil {
		return nil, err
	}
	written := slices.Repeat([]Written{{Existed: true}}, len(in.events))
	err = d.Query(ctx, statement, args, func(scan scanner) error {
		var id, at string
		var seq int64
		if err := scan(&id, &seq, &at, &in.relayAsleep); err != nil {
			return err
		}
		created, err := store.ParseHexTime(at)
		if err != nil {
			return err
		}
		i, ok := in.indexOf(id)
		if !ok {
			return fmt.Errorf("a trigger or rule on %s.%s changed an event's id to %s: remove it", string(s), in.to.table, id)
		}
		row := Row{Event: in.events[i], Seq: seq, Status: StatusPending, CreatedAt: created, UpdatedAt: created}
		if isScheduled(row.Event) {
			row.Status = StatusScheduled
		}
		row.Time = defaultTime(row)
		written[i] = Written{Row: row}
		return nil
	})
	if in.to == topicLogTarget && store.SQLState(err) == pgerrcode.InsufficientPrivilege {
		return nil, fmt.Errorf("outbox: publish events: the role needs select on meta, and select and insert on topic_event and topic_scheduled: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("outbox: write events: %w", s.explainMissing(err))
	}
	return written, nil
}

// defaultTime returns the Time of an event that was just written, as timeColumn would read it.
func defaultTime(r Row) time.Time {
	switch {
	case !r.Time.IsZero():
		return r.Time
	case r.Status == StatusScheduled && r.NotBefore.After(r.CreatedAt):
		return r.NotBefore.Truncate(time.Microsecond)
	}
	return r.CreatedAt
}

// jsonText is a list of valid UTF-8 strings as JSON.
func jsonText(list []string) string {
	data, _ := json.Marshal(list) // a list of strings always encodes
	return string(data)
}

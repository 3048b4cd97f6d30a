package flowstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgerrcode"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// ErrNotFound is returned for a flow that never started, or was purged.
var ErrNotFound = errors.New("flow: no such flow")

// A Tx is a transaction of any driver.
type Tx struct {
	anydriver.Conn
	Schema outbox.Schema
	Write  func(context.Context, ...mesh.Event) error
	// Traced adds the trace id that the transaction's events share to a context that has none.
	Traced func(context.Context) context.Context
}

// Open returns the Tx for a transaction of a client.
func Open[T any](box outbox.Client[T], tx T) (Tx, error) {
	conn, traced, err := box.Core().Open(tx)
	write := func(ctx context.Context, events ...mesh.Event) error {
		_, err := box.Write(ctx, tx, events...)
		return err
	}
	return Tx{Conn: conn, Schema: box.Schema(), Write: write, Traced: traced}, err
}

// send is Write without the context's headers, which may be those of another tenant's event or of a Cancel.
func (tx Tx) send(ctx context.Context, events ...mesh.Event) error {
	return tx.Write(travel.Stop(ctx), events...)
}

// A Row is a flow as it was read.
type Row struct {
	flowstate.Flow
	Now     time.Time // the database's time at the read
	TimerID string    // the id of the timer's scheduled event, or ""
}

const (
	nowMicros = `(extract(epoch from clock_timestamp()) * 1000000)::bigint`
	// listColumns leaves out the data and the history.
	listColumns = `id::text, definition, aggregate_id, trace_id, coalesce(timer_id::text, ''), ` + nowMicros + `, progress::text, `
	allColumns  = listColumns + `data::text, history::text`
)

func scanRow(scan anydriver.Scanner) (r Row, err error) {
	var now int64
	var progress, data, history string
	if err := scan(&r.ID, &r.Definition, &r.AggregateID, &r.TraceID, &r.TimerID, &now, &progress, &data, &history); err != nil {
		return r, err
	}
	r.Now = time.UnixMicro(now).UTC()
	r.Data = json.RawMessage(data)
	if err := errors.Join(json.Unmarshal([]byte(progress), &r.Flow), json.Unmarshal([]byte(history), &r.History)); err != nil {
		return r, fmt.Errorf("decode flow %s: %w", r.ID, err)
	}
	return r, nil
}

func readOne(ctx context.Context, db anydriver.Querier, s outbox.Schema, where string, args ...any) (r Row, err error) {
	err = db.Query(ctx, s.SQL(`select `+allColumns+` from {{schema}}.flow where `+where), args, func(scan anydriver.Scanner) (err error) {
		r, err = scanRow(scan)
		return err
	})
	if err == nil && r.ID == "" {
		return r, ErrNotFound
	}
	return r, Explain("read a flow", err)
}

// Find reads a flow by the id that the application gave it.
func Find(ctx context.Context, db anydriver.Querier, s outbox.Schema, definition, aggregateID string) (Row, error) {
	return readOne(ctx, db, s, `aggregate_id = $1 and definition = $2`, aggregateID, definition)
}

// FindOldest reads the oldest flow that may still need an event. As in [Store.List], the range on state selects the
// index flow_state.
func FindOldest(ctx context.Context, db anydriver.Querier, s outbox.Schema, definition string) (Row, error) {
	return readOne(ctx, db, s, `id = (select id from (values ('running'), ('dead')) s (wanted), lateral (
		select id from {{schema}}.flow where definition = $1 and state >= wanted and state <= wanted order by state, id limit 1) f
		order by id limit 1)`, definition)
}

// Lock is [Find], and locks the row.
func (tx Tx) Lock(ctx context.Context, definition, aggregateID string) (Row, error) {
	return readOne(ctx, tx, tx.Schema, `aggregate_id = $1 and definition = $2 for update`, aggregateID, definition)
}

// LockID reads and locks a flow by its UUID.
func (tx Tx) LockID(ctx context.Context, id string) (Row, error) {
	if !isUUID(id) {
		return Row{}, ErrNotFound
	}
	return readOne(ctx, tx, tx.Schema, `id = $1::uuid for update`, id)
}

func isUUID(id string) bool { return len(id) == 36 && uuid.Validate(id) == nil }

// Now returns the database's time.
func (tx Tx) Now(ctx context.Context) (time.Time, error) {
	var micros int64
	err := anydriver.QueryRow(ctx, tx, `select `+nowMicros, nil, &micros)
	return time.UnixMicro(micros).UTC(), Explain("read the time", err)
}

// An Opening describes the transaction that starts a flow.
type Opening struct {
	Now, Began time.Time
	// MayReadKept is false for a user without a grant on flow_kept, who can still start flows.
	MayReadKept bool
}

const selectOpening = `select ` + nowMicros + `, (extract(epoch from now()) * 1000000)::bigint,
	has_table_privilege('{{schema}}.flow_kept', 'select')`

// Opening describes the transaction.
func (tx Tx) Opening(ctx context.Context) (o Opening, err error) {
	var now, began int64
	err = anydriver.QueryRow(ctx, tx, tx.Schema.SQL(selectOpening), nil, &now, &began, &o.MayReadKept)
	o.Now = time.UnixMicro(now).UTC()
	o.Began = time.UnixMicro(began).UTC()
	return o, Explain("read the time", err)
}

const insertFlow = `
insert into {{schema}}.flow (id, state, step, problem, due_at, timer_id, data, progress, history, died_at, since, definition, aggregate_id, trace_id)
values ($1::uuid, $2, $3, nullif($4, ''), nullif($5, '')::timestamptz, nullif($6, '')::uuid, $7::text::json, $8::text::json, $9::text::json,
	nullif($10, '')::timestamptz, $11::text::timestamptz, $12, $13, $14)
on conflict do nothing`

const deleteFlow = `delete from {{schema}}.flow where id = $1::uuid`

// Insert stores the result of flowstate.Start. It writes nothing and returns false if the flow exists.
func (tx Tx) Insert(ctx context.Context, r flowstate.Result) (inserted bool, err error) {
	events, args, err := encode(Row{}, r)
	if err != nil {
		return false, err
	}
	n, err := tx.Exec(ctx, tx.Schema.SQL(insertFlow), append(args, r.Flow.Definition, r.Flow.AggregateID, r.Flow.TraceID)...)
	if n == 0 {
		return false, Explain("store a flow", err)
	}
	if err = tx.send(ctx, events...); err != nil {
		// If the outbox rejects an event, the transaction stays usable, and the caller might commit a flow without a
		// deadline. So delete the flow again. After any other error the transaction is aborted, and the delete just
		// fails.
		_, _ = tx.Exec(context.WithoutCancel(ctx), tx.Schema.SQL(deleteFlow), r.Flow.ID)
	}
	return err == nil, err
}

const updateFlow = `
with cancelled as (delete from {{schema}}.scheduled where id = nullif($12, '')::uuid and id is distinct from nullif($6, '')::uuid)
update {{schema}}.flow set state = $2, step = $3, problem = nullif($4, ''), due_at = nullif($5, '')::timestamptz, timer_id = nullif($6, '')::uuid,
	data = $7::text::json, progress = $8::text::json, history = $9::text::json, died_at = nullif($10, '')::timestamptz,
	since = $11::text::timestamptz
where id = $1::uuid`

// purgeFlow leaves a note for [Tx.IDFreeSince], unless the flow awaits nothing.
const purgeFlow = `
with gone as (` + deleteFlow + ` returning id, definition, aggregate_id)
insert into {{schema}}.flow_kept (definition, aggregate_id, kind, event_id, committed_by)
select definition, aggregate_id, 'purged', id, clock_timestamp() from gone where $2 on conflict do nothing`

// Save stores the result of flowstate.Next for a locked row.
func (tx Tx) Save(ctx context.Context, old Row, r flowstate.Result) error {
	if r.Purge {
		if err := tx.noteIfDerivable(ctx, old); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, tx.Schema.SQL(purgeFlow), old.ID, len(old.AwaitedAtTimer()) > 0)
		return Explain("purge a flow", err)
	}
	if !r.Changed {
		return nil
	}
	events, args, err := encode(old, r)
	if err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, tx.Schema.SQL(updateFlow), append(args, old.TimerID)...); err != nil {
		return Explain("store a flow", err)
	}
	return tx.send(ctx, events...)
}

// A Timer is the payload of an event of type flowstate.TypeTimer.
type Timer struct {
	Number int `json:"timer"`
}

// encode returns the events of a result, and the first eleven arguments of insertFlow and updateFlow.
func encode(old Row, r flowstate.Result) (events []mesh.Event, args []any, err error) {
	f := &r.Flow
	consumer := flowstate.Consumer(f.Definition)
	for _, s := range r.Send {
		headers := map[string]string{flowstate.HeaderKey: s.Key, flowstate.HeaderReplyTo: consumer, flowstate.HeaderOp: "forward",
			flowstate.HeaderExpires: s.Expires.UTC().Format(time.RFC3339)}
		maps.Copy(headers, f.Headers)
		if s.Undo {
			headers[flowstate.HeaderOp] = "compensate"
		}
		events = append(events, mesh.Event{Consumer: s.To.Consumer, Type: s.To.Type, AggregateType: f.AggregateType, AggregateID: f.AggregateID,
			Payload: s.Payload, Headers: headers, TraceID: f.TraceID})
	}
	var dueAt, timerID, diedAt string
	if f.State == flowstate.Dead {
		diedAt = f.Since.UTC().Format(time.RFC3339Nano)
	}
	if !f.DueAt.IsZero() {
		dueAt = f.DueAt.UTC().Format(time.RFC3339Nano)
		timerID = old.TimerID
		if f.Timer != old.Timer {
			// The timer's aggregate is the flow itself, so that erasing the application's aggregate leaves it alone.
			timerID = uuid.Must(uuid.NewV7()).String()
			events = append(events, mesh.Event{ID: timerID, Consumer: consumer, Type: flowstate.TypeTimer, AggregateType: "flow", AggregateID: f.ID,
				Payload: fmt.Appendf(nil, `{"timer":%d}`, f.Timer), TraceID: f.TraceID, NotBefore: f.DueAt})
		}
	}
	progress, err := json.Marshal(f)
	history, err2 := json.Marshal(f.History)
	if err := errors.Join(err, err2); err != nil {
		return nil, nil, fmt.Errorf("flow: encode flow %s: %w", f.ID, err)
	}
	return events, []any{f.ID, string(f.State), f.Step(), f.Problem, dueAt, timerID, string(f.Data), string(progress), string(history), diedAt,
		f.Since.UTC().Format(time.RFC3339Nano)}, nil
}

const countDropped = `
insert into {{schema}}.flow_dropped as d (definition, event_type, slot, events, last_at)
values ($1, $2, ` + flowstate.FirstDroppedSlot + ` + pg_backend_pid() % 16, 1, now())
on conflict (definition, event_type, slot) do update set events = d.events + 1, last_at = now()`

// CountDropped counts an event that was dropped because it found no flow.
func (tx Tx) CountDropped(ctx context.Context, definition, eventType string) error {
	_, err := tx.Exec(ctx, tx.Schema.SQL(countDropped), definition, eventType)
	return Explain("count an event without a flow", err)
}

// Explain wraps an error of Postgres, and adds the remedy for a missing table, function or grant. nil stays nil.
func Explain(doing string, err error) error {
	if err == nil {
		return nil
	}
	switch anydriver.SQLState(err) {
	case pgerrcode.UndefinedTable, pgerrcode.UndefinedColumn, pgerrcode.UndefinedFunction, pgerrcode.InvalidSchemaName:
		doing += " (run `jetmesh migrate up`)"
	case pgerrcode.InsufficientPrivilege:
		doing += " (the database user lacks a grant for flows: see `jetmesh migrate grants`)"
	}
	return fmt.Errorf("flow: %s: %w", doing, err)
}

package contracts

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

const useIndexes = `set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off`

// readerColumns holds the readers' properties as parallel arrays, for unnest in SQL. The reader of a reply has an empty
// event type, so that it matches no row.
type readerColumns struct {
	consumers, types, starts []string
	copies                   []string // a tap's own consumer; "" for other readers
}

// unsettled names the rows that the consumers in an SQL array have yet to handle.
func unsettled(consumers string) string {
	return `unsettled as not materialized (
	select consumer, event_type, status, id, headers, content_type, payload from {{schema}}.outbox
	where consumer = any(` + consumers + `) and seq >= (select relay_low from {{schema}}.meta) and tracked_status is null and status in ('pending', 'dispatching', 'failed')
	union all
	select consumer, event_type, status, id, headers, content_type, payload from {{schema}}.outbox
	where tracked_status is not null and consumer = any(` + consumers + `) and status in ('pending', 'dispatching', 'failed')
	union all
	select o.* from {{schema}}.meta, jsonb_each_text(unowned_from) u, lateral (
		select consumer, event_type, status, id, headers, content_type, payload from {{schema}}.outbox
		where consumer = u.key and seq >= u.value::bigint and unowned offset 0) o
	where u.key = any(` + consumers + `)
)`
}

// selectWaiting finds the payloads in an outbox that the readers have yet to receive:
//
//   - unsettled rows, which are above the relay's watermark or tracked;
//   - rows that only taps have received, because their consumer has no owner;
//   - scheduled, recurring and kept events;
//   - events in the topic log that are not copied to the subscriber yet.
//
// A tap has yet to receive its own unsettled rows, and those of its source that were not sent. See also selectUncopied.
var selectWaiting = `
with w as (select * from unnest($1::text[], $2::text[], $3::text[], $4::text[]) with ordinality w (consumer, event_type, start, copies, n)),
subscriber as (
	select w.n, w.event_type, s.start_at, coalesce(s.place, case w.start when '` + shape.FromOldest + `' then 0 end) as place
	from w left join {{schema}}.topic_subscriber s using (consumer, event_type)
	where coalesce(not s.removed, w.start not in ('', '` + shape.FromWritten + `') and w.copies = '')
), ` + unsettled("$1::text[] || $4::text[]") + `
select n, id, content_type, payload from (
	select w.n, coalesce(o.headers ->> '` + mesh.PublishedIDHeader + `', o.id::text) as id, o.content_type, o.payload
	from unsettled o join w using (consumer, event_type) where w.copies = '' or o.status = 'pending' and (
		select true from {{schema}}.outbox c where c.id = {{schema}}.topic_copy_id(o.id, w.copies, 0)) is null
	union all
	select w.n, coalesce(o.headers ->> '` + mesh.PublishedIDHeader + `', ` + taps.OriginalID + `), o.content_type, o.payload
	from unsettled o join w on w.copies = o.consumer and w.event_type = o.event_type
	union all
	select w.n, e.id::text, e.content_type, e.payload from {{schema}}.scheduled e join w on w.consumer = e.consumer
		and w.event_type = case e.event_type when '` + flowstate.TypeKept + `' then e.headers ->> '` + flowstate.HeaderKeptType + `' else e.event_type end
	union all
	select w.n, e.name, e.content_type, e.payload from {{schema}}.recurring e join w using (consumer, event_type)
	union all
	select s.n, e.name, e.content_type, e.payload from {{schema}}.recurring e join subscriber s using (event_type) where e.consumer = ''
	union all
	select s.n, e.id::text, e.content_type, e.payload from {{schema}}.topic_scheduled e join subscriber s using (event_type)
	union all
	select s.n, e.id::text, e.content_type, e.payload from {{schema}}.topic_event e join subscriber s using (event_type) where e.position is null
	union all
	select s.n, e.id::text, e.content_type, e.payload from subscriber s, lateral (
		select id, content_type, payload from {{schema}}.topic_event
		where event_type = s.event_type and position > s.place and numbered_at >= coalesce(s.start_at, '-infinity') offset 0) e
) waiting where content_type <> '` + mesh.ErasedContentType + `'`

var errFull = errors.New("too many payloads wait")

// TryContracts tries a file's readers on this outbox's waiting payloads, and on a sample of the handled ones.
func (h *Handlers) TryContracts(ctx context.Context, r handler.In[handler.None, client.ContractTrialRequest]) (handler.Out, error) {
	file, err := parseFile("file", r.Body.File)
	if err != nil {
		return handler.Out{}, err
	}
	base, err := parseBase(r.Body.Base)
	if err != nil {
		return handler.Out{}, err
	}
	ts, err := h.newTrials(ctx, file, base)
	if err != nil {
		return handler.Out{}, err
	}
	if err := h.tryTables(ctx, ts); err != nil {
		return handler.Out{}, fmt.Errorf("contracts: read stored payloads: %w", err)
	}
	result := ts.result()
	for _, data := range file.Flows {
		if err := h.tryOpenFlows(ctx, data, &result); err != nil {
			return handler.Out{}, err
		}
	}
	return handler.Out{Body: result}, nil
}

func (h *Handlers) tryTables(ctx context.Context, ts *trials) error {
	if len(ts.all) == 0 {
		return nil
	}
	known, err := h.readTaps(ctx, ts)
	if err != nil {
		return err
	}
	var w readerColumns
	for _, t := range ts.all {
		r := t.reader
		if r.Reply {
			r.Type = ""
		}
		w = readerColumns{append(w.consumers, r.Consumer), append(w.types, r.Type), append(w.starts, r.From), append(w.copies, known.consumerOf(r))}
	}
	pushed, err := h.services(ctx, h.DB)
	if err != nil {
		return err
	}
	var services []service
	for _, s := range pushed {
		if s, err := serviceOf(s, ""); err == nil { // the check reports a file that cannot be read
			services = append(services, s)
		}
	}
	requests, err := h.tryInFlows(ctx, ts)
	if err != nil {
		return err
	}
	if err := h.tryReplies(ctx, ts, requests); err != nil {
		return err
	}
	if err := h.tryWaiting(ctx, ts, w); err != nil {
		return err
	}
	if err := h.tryUncopied(ctx, ts, known); err != nil {
		return err
	}
	if err := h.read(ctx, func(tx pgx.Tx) error { return h.trySample(ctx, tx, ts, w, services) }); err != nil {
		return err
	}
	if err := h.tryTapHistory(ctx, ts, known); err != nil {
		return err
	}
	return h.tryLogs(ctx, ts)
}

const selectLog = `select id::text, content_type, payload from {{schema}}.topic_event
where event_type = $1 and position is not null and content_type <> '` + mesh.ErasedContentType + `'`

// tryLogs tries each reader with OnReset on the rest of its log, because a reset would deliver all of it.
func (h *Handlers) tryLogs(ctx context.Context, ts *trials) error {
	var (
		id, contentType string
		payload         []byte
	)
	for _, t := range ts.all {
		if !t.reader.Reset || ts.full() {
			continue
		}
		err := h.eachWaiting(ctx, ts, selectLog, []any{t.reader.Type}, []any{&id, &contentType, &payload}, func() {
			if !t.waited[id] && !t.sampled[id] {
				ts.tryHistory(t, id, contentType, payload)
			}
		})
		if err != nil {
			return err
		}
		if ts.full() {
			ts.longLog = t
		}
	}
	return nil
}

func (h *Handlers) read(ctx context.Context, fn func(pgx.Tx) error) error {
	return pgx.BeginTxFunc(ctx, h.DB, readcommitted.ReadOnly, func(tx pgx.Tx) error {
		missing, err := operator.Schema(h.Schema).MissingIndexes(ctx, tx)
		if err != nil {
			return err
		}
		if slices.Contains(missing, "outbox_kind") { // each reader would read the whole table
			return problem.New(http.StatusServiceUnavailable, problem.CodeUnavailable, "the index outbox_kind is missing: run `jetmesh migrate up`")
		}
		if _, err := tx.Exec(ctx, useIndexes); err != nil {
			return err
		}
		return fn(tx)
	})
}

func (h *Handlers) tryWaiting(ctx context.Context, ts *trials, w readerColumns) error {
	var (
		n               int
		id, contentType string
		payload         []byte
	)
	return h.eachWaiting(ctx, ts, selectWaiting, []any{w.consumers, w.types, w.starts, w.copies}, []any{&n, &id, &contentType, &payload}, func() {
		ts.tryWaiting(ts.all[n-1], id, contentType, payload)
	})
}

// eachWaiting scans each row of a query and calls try, until the trials have reached their limits.
func (h *Handlers) eachWaiting(ctx context.Context, ts *trials, query string, args, into []any, try func()) error {
	err := h.read(ctx, func(tx pgx.Tx) error {
		reading, stop := context.WithCancel(ctx)
		defer stop()
		rows, _ := tx.Query(reading, h.Schema.SQL(query), args...) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, into, func() error {
			if ts.full() {
				stop() // otherwise closing the rows would read all the remaining ones
				return errFull
			}
			try()
			return ctx.Err()
		})
		return err
	})
	if errors.Is(err, errFull) { // the result says so
		return nil
	}
	return err
}

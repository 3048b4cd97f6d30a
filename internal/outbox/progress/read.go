package progress

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// The states of an event at one consumer, and of a whole event. Package outbox documents them.
const (
	Waiting      = "waiting"
	Exhausted    = "exhausted"
	Purged       = "purged" // or unknown
	Skipped      = "skipped"
	Handled      = "handled"
	TapsOnly     = "taps-only"
	NoSubscriber = "no-subscriber"
)

// byPrecedence orders the states. An event is in the first that any of its consumers is in.
var byPrecedence = []string{Waiting, Exhausted, Purged, Skipped, Handled, TapsOnly, NoSubscriber}

// An Event is what the tables show of one id. It is zero if they lack the id.
type Event struct {
	Published bool
	Unlogged  bool       // it is published, but scheduled or without a position
	Recent    bool       // it has only just entered the log, so the relay may not know all its subscribers
	Consumers []Consumer // by name
}

// A Consumer is the recipient of a written event, or a subscriber to a published one.
type Consumer struct {
	Name, State             string
	RowID                   string // of the event or its copy; "" without one
	ErrorCode, ErrorMessage string
	Late                    bool // it subscribed after the event had entered the log

	checkable bool // the row is a copy, and the user may read its attempts
}

// Of returns the event's state at the named consumer, or for "" at all that had subscribed when it entered the log.
func (e Event) Of(name string) (state string, consumers []Consumer) {
	for _, c := range e.Consumers {
		if c.Name == name || name == "" && !c.Late {
			consumers = append(consumers, c)
		}
	}
	switch {
	case !e.Published && len(e.Consumers) == 0:
		return Purged, nil
	case len(consumers) == 0 && (e.Unlogged || e.Recent):
		return Waiting, nil
	}
	first := len(byPrecedence) - 1
	for _, c := range consumers {
		first = min(first, slices.Index(byPrecedence, c.State))
	}
	return byPrecedence[first], consumers
}

// Unsettled reports whether a consumer has yet to handle or skip the event.
func (e Event) Unsettled() bool {
	return e.Unlogged || slices.ContainsFunc(e.Consumers, func(c Consumer) bool { return !c.Late && (c.State == Waiting || c.State == Exhausted) })
}

const (
	ids = `(select value::uuid as id from json_array_elements_text($1::json)) asked`

	rowColumns = `coalesce(o.id::text, ''), coalesce(o.error_code, ''), coalesce(left(o.error_message, 500), ''),
		o.headers ->> '` + mesh.PublishedIDHeader + `' is not null and has_table_privilege('{{schema}}.outbox_attempt', 'select')`
	rowState = `case when o.status = 'skipped' then '` + Skipped + `'
		when o.status = 'dispatched' then case when o.unowned then '` + TapsOnly + `' else '` + Handled + `' end
		when o.status = 'failed' and o.next_retry_at is null then '` + Exhausted + `' else '` + Waiting + `' end`

	// Each statement has one snapshot, so it cannot miss an event that the relay moves. "offset 0" keeps the lookups on
	// their indexes, however small a table was when the plan was cached.
	selectWritten = `
select asked.id::text, false, false, o.consumer, false, ` + rowState + `, ` + rowColumns + ` from ` + ids + `, lateral (
	select id, consumer, status, unowned, next_retry_at, error_code, error_message, headers from {{schema}}.outbox where id = asked.id
	union all select id, consumer, 'pending', null, null, null, null, null from {{schema}}.scheduled where id = asked.id
	limit 1) o`

	// knownBy is the time by which the relay knows every subscriber that had started when event e entered the log.
	knownBy = `greatest(e.created_at, e.numbered_at) + interval '2 s'`

	// UseIndexes is the first statement of a transaction for [Read].
	UseIndexes = `select set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`
)

var selectPublished = `
select e.id::text, e.position is null, now() < ` + knownBy + `, coalesce(s.consumer, ''), (s.known_since > ` + knownBy + ` and e.position is not null) is true,
	case when o.id is not null then ` + rowState + `
		when s.removed or e.numbered_at < s.start_at or s.consumer is null then ''
		when e.content_type = '` + mesh.ErasedContentType + `' then '` + Skipped + `'
		when ` + topiclog.IsPassed + ` then '` + Purged + `' else '` + Waiting + `' end, ` + rowColumns + `
from ` + ids + ` cross join lateral (select * from {{schema}}.topic_event where id = asked.id offset 0) e
	left join lateral (select * from {{schema}}.topic_subscriber where event_type = e.event_type offset 0) s on true
	left join ` + topiclog.CopyOf + ` o on true
union all
select asked.id::text, true, true, '', false, '', '', '', '', false from ` + ids + `, lateral (select from {{schema}}.topic_scheduled where id = asked.id offset 0) e`

// Read looks up events. It reads the tables of topics only for ids that the outbox lacks, so a service without topics
// needs no grant on them. After an error it returns the written events that it has found.
func Read(ctx context.Context, db anydriver.Querier, schema store.Schema, ids []string) (map[string]Event, error) {
	events := map[string]Event{}
	for _, statement := range []string{selectWritten, selectPublished} {
		ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return len(events[id].Consumers) > 0 })
		if len(ids) == 0 {
			break
		}
		list, _ := json.Marshal(ids) // a list of strings always encodes
		found := map[string]Event{}
		err := db.Query(ctx, schema.SQL(statement), []any{string(list)}, func(scan anydriver.Scanner) error {
			var id string
			var unlogged, recent bool
			var c Consumer
			err := scan(&id, &unlogged, &recent, &c.Name, &c.Late, &c.State, &c.RowID, &c.ErrorCode, &c.ErrorMessage, &c.checkable)
			e := Event{statement == selectPublished, unlogged, recent, found[id].Consumers}
			if c.State != "" {
				e.Consumers = append(e.Consumers, c)
			}
			found[id] = e
			return err
		})
		if err == nil {
			err = discountSuperseded(ctx, db, schema, found)
		}
		if err != nil {
			return events, err
		}
		for id, e := range found {
			slices.SortFunc(e.Consumers, func(a, b Consumer) int { return strings.Compare(a.Name, b.Name) })
			events[id] = e
		}
	}
	return events, nil
}

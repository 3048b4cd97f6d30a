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
	"jetmesh/mesh"
)

// An insertTarget is where events are inserted: the outbox, or the log of published events.
type insertTarget struct {
	table               string
	notice              string // NOTIFY payload that tells the relay which table has new events
	rows, scheduledRows string // SQL for the target's events and scheduled events, with the outbox's columns
	inserts
	// delivered returns the largest form in which a handler can receive the event. Validation checks that form.
	delivered func(*mesh.Event) (*mesh.Event, error)
	// keepsOwnHeaders is for an edited event, which keeps the headers that the mesh has added to its original.
	keepsOwnHeaders bool
}

var outboxTarget = &insertTarget{
	table: "outbox", notice: store.WrittenNotice, rows: "{{schema}}.outbox", scheduledRows: store.ScheduledRows,
	inserts: insertsInto(insertTables{Events: "outbox", Scheduled: "scheduled", HasConsumer: true}),
	delivered: func(e *mesh.Event) (*mesh.Event, error) {
		if e.Consumer == "" && e.Type != "" {
			return e, errors.Join(e.Validate(), errors.New("an event without a subscriber is for Publish; to write it, use the topic's For(subscriber).New"))
		}
		return e, nil
	},
}

func isScheduled(e mesh.Event) bool { return !e.NotBefore.IsZero() }

// withWake completes a statement. {{wake}} becomes a condition that is always true. If the relay sleeps, it notifies
// the relay, or without wake only notes the fact.
func (s Schema) withWake(to *insertTarget, statement string, wake bool) string {
	condition := `and case when relay_asleep then set_config('jetmesh.wake', 'on', true) is not null else true end`
	if wake {
		condition = `and case when relay_asleep and current_setting('jetmesh.notify', true) is distinct from 'off'
		then pg_notify('` + store.Schema(s).Channel() + `', '` + to.notice + `') is not null else true end`
	}
	return s.SQL(strings.Replace(statement, "{{wake}}", condition, 1))
}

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

// insertOneCache caches the final SQL of [inserts].one for each of its variants. Building it on each call took a tenth of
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
			key, payload, e.ContentType, in.headers[0], e.TraceID, store.MaxRetriesColumn(e), store.TimeText(e.Time)}, nil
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
				times[i] = *store.TimeText(e.NotBefore)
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
		return nil, fmt.Errorf("outbox: write events: %w", store.Schema(s).ExplainMissing(err))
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

package outbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// selectExisting finds events by key or by id. The lists are JSON, which every driver can send.
var selectExisting = `select ` + store.HexColumns + ` from {{schema}}.outbox o where o.idempotency_key = any(array(select json_array_elements_text($1::json)))
	union all
	select ` + store.HexColumns + ` from {{schema}}.outbox o where o.id = any(array(select json_array_elements_text($2::json)::uuid))`

// findExisting reads the rows of the events that already existed. It needs its own statement: if the insert waited for
// a concurrent writer, that writer's event is invisible to the insert's snapshot.
func (s Schema) findExisting(ctx context.Context, d driver, in *writeInput, written []Written) error {
	events, ids, keys := in.events, []string{}, []string{}
	for i := range written {
		if written[i].Existed {
			ids = append(ids, events[i].ID)
			if key := events[i].IdempotencyKey; key != "" {
				keys = append(keys, key)
			}
		}
	}
	if len(ids) == 0 {
		return nil
	}
	statement := strings.ReplaceAll(selectExisting, "{{schema}}.outbox", in.to.rows)
	if slices.ContainsFunc(events, isScheduled) {
		statement += " union all " + strings.ReplaceAll(selectExisting, "{{schema}}.outbox", in.to.scheduledRows)
	}
	var found []Row
	err := d.Query(ctx, s.SQL(statement), []any{jsonText(keys), jsonText(ids)}, func(scan scanner) error {
		r, err := store.ScanHexColumns(scan)
		found = append(found, Row(r))
		return err
	})
	if err != nil {
		return fmt.Errorf("outbox: read existing events: %w", err)
	}
	find := func(e *mesh.Event) *Row {
		for i := range found {
			if r := &found[i]; e.IdempotencyKey != "" && r.IdempotencyKey == e.IdempotencyKey || r.ID == e.ID {
				return r
			}
		}
		return nil
	}
	for i := range written {
		if !written[i].Existed {
			continue
		}
		e := &events[i]
		r := find(e)
		if r == nil {
			if err := s.checkFit(ctx, d, in); err != nil {
				return err
			}
			if in.to == topicLogTarget { // the log of published events has no unique seq to conflict on
				return purgedKeyError(e)
			}
			return s.whyNotWritten(ctx, d, e)
		}
		if store.Row(*r).SharesPayload() {
			if err := d.Query(ctx, s.SQL(store.SelectSharedPayload), []any{r.ID}, (*store.Row)(r).ScanSharedPayload); err != nil {
				return fmt.Errorf("outbox: read the payload of existing event %s: %w", r.ID, err)
			}
		}
		written[i].Row = *r
		written[i].Differs = !action.SameTarget(e, &r.Event) || r.ContentType != e.ContentType || !bytes.Equal(r.Payload, e.Payload)
		if r.ID == lineage.FromContext(ctx).ID {
			advice.OwnEvent.WarnOnce(ctx, e.Type).Str("type", e.Type).Str("event_id", r.ID).Msg("a handler wrote its own event again, which does nothing: make a new event, or return mesh.Postpone")
		}
	}
	return nil
}

// checkFit refuses events that exceed the server's max_payload.
func (s Schema) checkFit(ctx context.Context, d driver, in *writeInput) error {
	maxPayload := -1
	err := d.Query(ctx, s.SQL(`select coalesce(max_payload, -1) from `+store.WriterState), nil, func(scan scanner) error { return scan(&maxPayload) })
	if err == nil && maxPayload < 0 {
		err = fmt.Errorf("schema %s has no row in its table meta: run `jetmesh migrate up`", string(s))
	}
	if err != nil {
		return fmt.Errorf("outbox: write events: %w", err)
	}
	return checkSizes(in, maxPayload)
}

// These statements test whether the outbox's sequence was reset: inside a savepoint, they insert a row that can
// conflict only on seq. Reading the sequence instead would need a privilege that services lack.
const (
	beginSeqProbe  = `savepoint jetmesh_trial`
	insertSeqProbe = `insert into {{schema}}.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		values (gen_random_uuid(), '', '', '', '', '', '', '')`
	rollbackSeqProbe = `rollback to savepoint jetmesh_trial`
)

// whyNotWritten explains why an event was neither inserted nor found.
func (s Schema) whyNotWritten(ctx context.Context, d driver, e *mesh.Event) error {
	run := func(statement string) error {
		return d.Query(ctx, s.SQL(statement), nil, func(scanner) error { return nil })
	}
	if err := run(beginSeqProbe); err != nil {
		return fmt.Errorf("outbox: write events: %w", store.Schema(s).ExplainMissing(err))
	}
	met := run(insertSeqProbe)
	if err := run(rollbackSeqProbe); err != nil {
		return fmt.Errorf("outbox: write events: %w", errors.Join(met, err))
	}
	// The id is fresh, so without an idempotency key the conflict must be on seq.
	if e.IdempotencyKey == "" || met != nil && strings.Contains(met.Error(), "outbox_seq") {
		return fmt.Errorf("outbox: the sequence of %s.outbox was reset and collides with existing rows: roll back, and write again in 30 s, when the relay has repaired the sequence", string(s))
	}
	return purgedKeyError(e)
}

func purgedKeyError(e *mesh.Event) error {
	return fmt.Errorf("outbox: event with key %q existed and was purged meanwhile: roll back, and write it again", e.IdempotencyKey)
}

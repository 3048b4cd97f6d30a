package tapcopy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// This file has the relay's part in converting a tap that an old release has stored; see package tapupgrade.

var copyInheritedRanges = copyInRanges(sentSinceStart + ` or ` + taps.InInheritedPeriod)

// A leftover is what NATS has about one event of this outbox at such a tap.
type leftover struct {
	id       uuid.UUID
	purged   bool             // the event has no row
	message  uint64           // its sequence in the events stream, or 0
	record   *meshtype.Record // may be nil
	revision uint64
	letters  []meshtype.DeadLetter
}

const leftoversPerStep = 200

// inherit copies the events that the rows alone would not give back: those with a failure record or a dead letter, and
// those that only the stream still has. It moves each record to the copy. When the copy is delivered, the record decides:
// an exhausted event gets its dead letter again, and a retry keeps its time and its count. It can be repeated.
func (c *Copier) inherit(ctx context.Context, consumer string, t taps.Tap) error {
	events, err := c.Mesh.JetStream().Stream(ctx, c.Mesh.Names.EventsStream())
	if err != nil {
		return err
	}
	list, err := c.failuresOf(ctx, t)
	if err != nil {
		return err
	}
	if list, err = c.withPurgedBacklog(ctx, events, t, list); err != nil {
		return err
	}
	ledger := engine.Of(c.Mesh).Ledger
	for part := range slices.Chunk(list, leftoversPerStep) {
		for _, f := range part {
			if rec := f.recordOfCopy(consumer, t); rec != nil {
				if _, err := ledger.Store(ctx, rec, 0); err != nil && !errors.Is(err, mesh.ErrConflict) {
					return err
				}
			}
		}
		if err := c.copyLeftovers(ctx, events, consumer, part); err != nil {
			return err
		}
		for _, f := range part {
			for _, letter := range f.letters {
				if err := engine.Of(c.Mesh).DeadLetters.DiscardDeadLetter(ctx, letter.Seq); err != nil && !errors.Is(err, meshtype.ErrNoDeadLetter) {
					return err
				}
			}
			if f.record != nil {
				if err := ledger.ForgetRecord(ctx, t.Inherited.Subscription, f.id.String(), f.revision); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

const selectInSeqOrder = `
select u.id from unnest($1::uuid[]) u (id) order by (select seq from {{schema}}.outbox o where o.id = u.id) nulls first, u.id`

// failuresOf lists a tap's failures in the order of their events.
func (c *Copier) failuresOf(ctx context.Context, t taps.Tap) ([]*leftover, error) {
	byID := map[string]*leftover{}
	of := func(source, id string) *leftover {
		parsed, err := uuid.Parse(id)
		if err != nil || !c.session.Owns(source) {
			return new(leftover) // it is left alone
		}
		if byID[id] == nil {
			byID[id] = &leftover{id: parsed}
		}
		return byID[id]
	}
	err := engine.Of(c.Mesh).Ledger.EachRecord(ctx, func(rec *meshtype.Record, revision uint64) {
		if rec.Subscription == t.Inherited.Subscription && rec.Consumer == t.Source {
			f := of(rec.Source, rec.EventID)
			f.record = rec
			f.revision = revision
		}
	})
	if err != nil {
		return nil, err
	}
	err = engine.Of(c.Mesh).DeadLetters.EachDeadLetter(ctx, meshtype.DeadFilter{Subscription: t.Inherited.Subscription, Consumer: t.Source}, func(letter meshtype.DeadLetter) error {
		f := of(letter.Source, letter.ID)
		f.letters = append(f.letters, letter)
		return nil
	})
	if err != nil {
		return nil, err
	}
	ids, err := store.QueryAll(ctx, c.DB.ByIndex(), pgx.RowTo[string], c.Schema.SQL(selectInSeqOrder), store.UUIDs(slices.Collect(maps.Keys(byID))))
	var list []*leftover
	for _, id := range ids {
		list = append(list, byID[id])
	}
	if err != nil {
		return nil, err
	}
	return list, c.markPurged(ctx, list)
}

const selectPurged = `select n - 1 from unnest($1::uuid[]) with ordinality u (id, n) where (select true from {{schema}}.outbox o where o.id = u.id) is null`

func (c *Copier) markPurged(ctx context.Context, list []*leftover) error {
	var ids []string
	for _, f := range list {
		ids = append(ids, f.id.String())
	}
	purged, err := store.QueryAll(ctx, c.DB.ByIndex(), pgx.RowTo[int], c.Schema.SQL(selectPurged), store.UUIDs(ids))
	for _, i := range purged {
		list[i].purged = true
	}
	return err
}

// withPurgedBacklog adds the tap's waiting messages to its failures, up to the last one whose row is purged. They keep
// the stream's order.
func (c *Copier) withPurgedBacklog(ctx context.Context, events jetstream.Stream, t taps.Tap, failures []*leftover) ([]*leftover, error) {
	rest := t.Inherited.Periods[len(t.Inherited.Periods)-1]
	from, failed := uint64(rest.First), map[uuid.UUID]*leftover{}
	for _, f := range failures {
		failed[f.id] = f
		if f.purged && len(f.letters) == 0 && !f.record.Closed() { // it was delivered, so it lies before the waiting ones
			from = 1
		}
	}
	var backlog []*leftover
	for {
		msg, err := streamread.First(ctx, events, c.Mesh.Names.ConsumerFilter(t.Source), max(from, 1))
		if err != nil {
			return nil, err
		}
		if msg == nil || msg.Time.After(t.Inherited.Start) {
			break
		}
		from = msg.Sequence + 1
		e, _ := mesh.ParseMessage(msg.Header, nil) // a malformed message has no id
		id, err := uuid.Parse(e.ID)
		f := failed[id]
		waits := msg.Sequence >= uint64(rest.First) && !msg.Time.Before(rest.Since) && (!t.Types[e.Type].IsZero() || !t.Types[mesh.AnyType].IsZero())
		if f == nil && waits && err == nil && c.session.Owns(e.Source) {
			f = &leftover{id: id}
		}
		if f != nil && f.message == 0 {
			f.message = msg.Sequence
			backlog = append(backlog, f)
		}
	}
	if err := c.markPurged(ctx, backlog); err != nil {
		return nil, err
	}
	for len(backlog) > 0 {
		if last := backlog[len(backlog)-1]; last.purged || failed[last.id] != nil {
			break
		}
		backlog = backlog[:len(backlog)-1]
	}
	return append(slices.DeleteFunc(failures, func(f *leftover) bool { return f.message > 0 }), backlog...), nil
}

// recordOfCopy returns nil for an event that has no result. A copy's row begins in generation 0.
func (f *leftover) recordOfCopy(consumer string, t taps.Tap) *meshtype.Record {
	var rec meshtype.Record
	switch {
	case f.record != nil && (f.record.Status != meshtype.RecordStarted || len(f.record.Attempts) > 0):
		rec = *f.record
	case f.record == nil && len(f.letters) > 0:
		d := f.letters[len(f.letters)-1]
		rec = meshtype.Record{
			Subscription: t.Inherited.Subscription, Source: d.Source, EventType: d.Type, AggregateType: d.AggregateType, AggregateID: d.AggregateID,
			IdempotencyKey: d.IdempotencyKey, TraceID: d.TraceID, Status: meshtype.RecordFailed, Exhausted: true, RetryCount: d.RetryCount,
			MaxRetries: d.RetryCount, ErrorCode: d.ErrorCode, ErrorMessage: d.ErrorMessage, Attempts: d.Attempts, CreatedAt: d.DiedAt, UpdatedAt: d.DiedAt,
		}
	default:
		return nil
	}
	rec.EventID = taps.CopyID(f.id, consumer).String()
	rec.Consumer = consumer
	rec.Generation = 0
	rec.Attempts = slices.Clone(rec.Attempts)
	for i := range rec.Attempts {
		rec.Attempts[i].Generation = 0
	}
	return &rec
}

// settleCopies settles the new copies of closed records. A message would run a skipped event.
const settleCopies = `
update {{schema}}.outbox o set status = u.status, tracked_status = nullif(u.status, 'dispatched'), retry_count = u.retry_count, settled_at = now()
from unnest($1::uuid[], $2::text[], $3::int[]) u (id, status, retry_count) where o.id = u.id and o.status = 'pending' and o.published_at is null`

const markRecorded = `
update {{schema}}.outbox o set headers = o.headers || '{"` + taps.HeaderRecorded + `": "true"}'
from unnest($1::uuid[]) u (id) where o.id = u.id and o.status = 'pending' and o.published_at is null`

// eventAsRow has the row $2, unless it has a copy.
const eventAsRow = `(select * from jsonb_populate_record(null::{{schema}}.outbox, $2::text::jsonb) o where ` + lacksCopy + `) o`

func (c *Copier) copyLeftovers(ctx context.Context, events jetstream.Stream, consumer string, list []*leftover) error {
	var recorded, closed, statuses []string
	var retries []int
	batch := c.begin()
	for _, f := range list {
		if f.record != nil || len(f.letters) > 0 {
			recorded = append(recorded, taps.CopyID(f.id, consumer).String())
		}
		if f.record != nil && f.record.Closed() {
			closed = append(closed, taps.CopyID(f.id, consumer).String())
			statuses = append(statuses, f.record.Status)
			retries = append(retries, f.record.RetryCount)
		}
		batch.Queue(c.Schema.SQL(insertCopies(listedRows)), consumer, store.UUIDs([]string{f.id.String()}))
		e, err := c.eventOf(ctx, events, f)
		if errors.Is(err, meshtype.ErrNoDeadLetter) || errors.Is(err, jetstream.ErrMsgNotFound) || err == nil && e == nil {
			continue
		}
		if err != nil {
			return err
		}
		row, err := rowOf(e)
		if err != nil {
			return err
		}
		batch.Queue(c.Schema.SQL(insertCopies(eventAsRow)), consumer, row)
	}
	batch.Queue(c.Schema.SQL(settleCopies), store.UUIDs(closed), statuses, retries)
	batch.Queue(c.Schema.SQL(markRecorded), store.UUIDs(recorded))
	if err := c.commit(ctx, batch); err != nil {
		return fmt.Errorf("copy the events that NATS has: %w", err)
	}
	c.session.Copied()
	return nil
}

// eventOf reads an event from NATS, if its row may not serve. Otherwise it returns nil.
func (c *Copier) eventOf(ctx context.Context, events jetstream.Stream, f *leftover) (*mesh.Event, error) {
	if len(f.letters) > 0 {
		d, err := engine.Of(c.Mesh).DeadLetters.DeadLetter(ctx, f.letters[len(f.letters)-1].Seq)
		if err != nil {
			return nil, err
		}
		return &d.Event, nil
	}
	if !f.purged || f.message == 0 {
		return nil, nil
	}
	msg, err := events.GetMsg(ctx, f.message)
	if err != nil {
		return nil, err
	}
	e, err := mesh.ParseMessage(msg.Header, msg.Data)
	return &e, err
}

// rowOf returns an event as the JSON of an outbox row.
func rowOf(d *mesh.Event) (string, error) {
	headers, err := store.HeadersColumn(d)
	if err != nil {
		return "", err
	}
	row := map[string]any{
		"seq": d.Sequence, "id": d.ID, "consumer": d.Consumer, "event_type": d.Type, "aggregate_type": d.AggregateType, "aggregate_id": d.AggregateID,
		"payload": fmt.Sprintf(`\x%x`, d.Payload), "content_type": d.ContentType, "headers": json.RawMessage(headers), "trace_id": d.TraceID, "occurred_at": d.Time,
	}
	if d.IdempotencyKey != "" {
		row["idempotency_key"] = d.IdempotencyKey
	}
	if d.Position > 0 {
		row["log_position"], row["logged_at"] = d.Position, d.LoggedAt
	}
	data, err := json.Marshal(row)
	return string(data), err
}

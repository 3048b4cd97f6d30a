package flowstore

import (
	"context"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/lastingid"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/pg/anydriver"
)

// Table flow_kept also holds two kinds of notes, because the relay deletes its rows a day after their committed_by. No flow has
// their aggregate_id, so no flow takes them for events.
const (
	// NoteRestore is the statement that tells the flows of a restore. For a day, those from before it are Restored; see
	// [flowstate.Message].
	NoteRestore = `
insert into {{schema}}.flow_kept (definition, aggregate_id, kind, event_id, committed_by) values ('', '', 'restored', gen_random_uuid(), now())`
	restoredMicros = `(select coalesce(extract(epoch from max(committed_by)) * 1000000, 0)::bigint
		from (select committed_by from {{schema}}.flow_kept where aggregate_id = '' and definition = '' and kind = 'restored' offset 0) notes)`

	// noteUsedID keeps the derived id $1 from being used again until $2.
	noteUsedID = `
insert into {{schema}}.flow_kept (definition, aggregate_id, kind, event_id, committed_by)
values ('', '', 'used', $1::uuid, $2::text::timestamptz) on conflict do nothing`
)

// LockForMessage is [Tx.Lock], and also tells whether the flow is from before a recent restore.
func (tx Tx) LockForMessage(ctx context.Context, definition, aggregateID string) (r Row, restored bool, err error) {
	const query = `select ` + allColumns + `, ` + restoredMicros + ` from {{schema}}.flow where aggregate_id = $1 and definition = $2 for update`
	var micros int64
	err = tx.Query(ctx, tx.Schema.SQL(query), []any{aggregateID, definition}, func(scan anydriver.Scanner) (err error) {
		r, err = scanRow(func(dest ...any) error { return scan(append(dest, &micros)...) })
		return err
	})
	if err == nil && r.ID == "" {
		return r, false, ErrNotFound
	}
	return r, precedesRestore(r.ID, micros), Explain("read a flow", err)
}

// Restored reports whether a flow's UUID is from before a recent restore. The flow need not exist.
func (tx Tx) Restored(ctx context.Context, id string) (bool, error) {
	var micros int64
	err := anydriver.QueryRow(ctx, tx, tx.Schema.SQL(`select `+restoredMicros), nil, &micros)
	return precedesRestore(id, micros), Explain("look for a restore", err)
}

func precedesRestore(id string, restoredMicros int64) bool {
	return restoredMicros > 0 && lastingid.TimeOf(id).Before(time.UnixMicro(restoredMicros).Add(clockskew.Servers))
}

// selectIDUsed also looks for the flow itself, whose purge may commit before the new flow is inserted.
const selectIDUsed = `
select exists (select from {{schema}}.flow where id = $1::uuid and aggregate_id <> id::text)
	or exists (select from {{schema}}.flow_kept where aggregate_id = '' and definition = '' and kind = 'used' and event_id = $1::uuid)`

// IDUsed reports whether a flow has or had a derived UUID.
func (tx Tx) IDUsed(ctx context.Context, id string) (used bool, err error) {
	err = anydriver.QueryRow(ctx, tx, tx.Schema.SQL(selectIDUsed), []any{id}, &used)
	return used, Explain("look for an earlier flow", err)
}

// noteIfDerivable must accompany a flow's purge, so that no other flow gets its keys.
func (tx Tx) noteIfDerivable(ctx context.Context, purged Row) error {
	until := lastingid.DerivableUntil(purged.ID)
	if !purged.Now.Before(until) {
		return nil
	}
	_, err := tx.Exec(ctx, tx.Schema.SQL(noteUsedID), purged.ID, timeText(until))
	return Explain("purge a flow", err)
}

// RemoveLost deletes and returns the placeholder that has a new flow's UUID. It returns [ErrNotFound] if there is none, or if
// the flow's aggregate id is taken.
func (tx Tx) RemoveLost(ctx context.Context, f *flowstate.Flow) (Row, error) {
	lost, err := readOne(ctx, tx, tx.Schema, `id = $1::uuid
		and not exists (select from {{schema}}.flow where aggregate_id = $2 and definition = $3) for update`, f.ID, f.AggregateID, f.Definition)
	if err == nil && !lost.IsLost() {
		err = ErrNotFound
	}
	if err != nil {
		return Row{}, err
	}
	_, err = tx.Exec(ctx, tx.Schema.SQL(deleteFlow), f.ID)
	return lost, Explain("replace the record of a lost flow", err)
}

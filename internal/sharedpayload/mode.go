package sharedpayload

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/mesh/event"
)

// A Mode says where an outbox keeps the payloads of handled copies. It is stored in table meta; keep its values.
type Mode string

const (
	PerCopy   Mode = "per-copy"
	Once      Mode = "once"
	Returning Mode = "returning" // on the way from Once to PerCopy: no new copy shares, but older ones may
)

// IsOnce is the SQL condition that the outbox's mode is [Once].
const IsOnce = `(select keep_payloads is not distinct from '` + string(Once) + `' from {{schema}}.meta)`

// OfRow is the SQL expression for the payload of outbox row o. It needs a grant on the log. It is null only if an
// erasure has reached the log and not yet the copy, or if somebody has truncated the log.
const OfRow = `coalesce(o.payload, (select logged.payload from {{schema}}.topic_event logged
	where logged.event_type = o.event_type and logged.position = o.log_position and logged.content_type = o.content_type))`

// A Schema puts its name into a statement.
type Schema interface{ SQL(statement string) string }

// ReadMode returns an outbox's mode.
func ReadMode(ctx context.Context, db readcommitted.Querier, s Schema) (mode Mode, err error) {
	err = db.QueryRow(ctx, s.SQL(`select coalesce(keep_payloads, $1) from {{schema}}.meta`), string(PerCopy)).Scan(&mode)
	return mode, err
}

// Begin sets the mode to [Once]. It applies to the copies that are made from now on.
func Begin(ctx context.Context, db readcommitted.DB, s Schema) error {
	_, err := db.Exec(ctx, s.SQL(`update {{schema}}.meta set keep_payloads = $1`), string(Once))
	return err
}

// returnPayloads ends the sharing of the next $2 copies after seq $1. A payload that the log has lost counts as erased.
const returnPayloads = `
with next as (
	select o.seq, ` + OfRow + ` as payload from {{schema}}.outbox o where o.seq > $1 and o.shares_payload order by o.seq limit $2::int for update of o
),
returned as (
	update {{schema}}.outbox o set shares_payload = null, payload = coalesce(next.payload, ''),
		content_type = case when next.payload is null then '` + event.ErasedContentType + `' else o.content_type end
	from next where o.seq = next.seq
)
select count(*), coalesce(max(seq), 0) from next`

const returnBatch = 200

// End sets the mode to [PerCopy], and gives each copy its payload back. It calls progress with the number of copies so
// far. After an error, the mode is [Returning] until a later call finishes.
func End(ctx context.Context, db readcommitted.DB, s Schema, progress func(copies int64)) error {
	const setMode = `update {{schema}}.meta set keep_payloads = $1 where keep_payloads in ('` + string(Once) + `', '` + string(Returning) + `')`
	if tag, err := db.Exec(ctx, s.SQL(setMode), string(Returning)); err != nil || tag.RowsAffected() == 0 {
		return err
	}
	// A transaction that copies events may have read the former mode. Each holds a lock on this table.
	if err := yielding(ctx, db, func(b *pgx.Batch) { b.Queue(s.SQL(`lock table {{schema}}.topic_subscriber in share mode`)) }); err != nil {
		return fmt.Errorf("wait for the relay's copies: %w", err)
	}
	for after, total := int64(0), int64(0); ; {
		var copies, last int64
		err := yielding(ctx, db, func(b *pgx.Batch) {
			b.Queue(s.SQL(returnPayloads), after, returnBatch).QueryRow(func(row pgx.Row) error { return row.Scan(&copies, &last) })
		})
		if err != nil {
			return fmt.Errorf("return payloads to their copies: %w", err)
		}
		if copies == 0 {
			break
		}
		after = last
		total += copies
		progress(total)
	}
	tag, err := db.Exec(ctx, s.SQL(`update {{schema}}.meta set keep_payloads = $1 where keep_payloads <> $2`), string(PerCopy), string(Once))
	if err == nil && tag.RowsAffected() == 0 {
		return fmt.Errorf("another command has set the mode to %s meanwhile", Once)
	}
	return err
}

// yielding runs a transaction that the relay may have to wait for. So it waits only briefly for a lock, and tries again.
func yielding(ctx context.Context, db readcommitted.DB, queue func(*pgx.Batch)) (err error) {
	const tries, pause = 60, 300 * time.Millisecond
	for range tries {
		batch := readcommitted.NewBatch()
		batch.Queue(readcommitted.InIndexOrder + `, set_config('lock_timeout', '200', true), set_config('statement_timeout', '0', true)`)
		queue(batch)
		if err = db.Send(ctx, batch); anydriver.SQLState(err) != pgerrcode.LockNotAvailable {
			return err
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	return err
}

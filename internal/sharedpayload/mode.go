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
	"jetmesh/mesh"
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

// OfRow is the SQL expression for the payload of outbox row o. It needs a grant on the log. It is null only if the copy
// was made during its event's erasure, which then fails and must be repeated.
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

// returnPayloads ends the sharing of up to $3 copies among the $2 rows after seq $1. It returns their number, and the seq
// after which to go on, or 0. If the log lacks a payload, an erasure has reached it first, and this completes that.
const returnPayloads = `
with looked as materialized (select seq, shares_payload from {{schema}}.outbox where seq > $1 order by seq limit $2::int),
chosen as materialized (select seq from looked where shares_payload order by seq limit $3::int),
returned as (
	update {{schema}}.outbox o set shares_payload = null, (payload, content_type, headers) = (
		select coalesce(payload, ''), case when payload is null then '` + mesh.ErasedContentType + `' else o.content_type end,
			case when payload is null then '{}' else o.headers end
		from (select ` + OfRow + ` offset 0) found (payload))
	where o.seq = any(array(select seq from chosen))
)
select count(*), case when count(*) = $3::int then max(seq) else (select coalesce(max(seq), 0) from looked) end from chosen`

const maxLooked, maxReturned = 2000, 200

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
			b.Queue(s.SQL(returnPayloads), after, maxLooked, maxReturned).QueryRow(func(row pgx.Row) error { return row.Scan(&copies, &last) })
		})
		if err != nil {
			return fmt.Errorf("return payloads to their copies: %w", err)
		}
		if last == 0 {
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
		batch.Queue(readcommitted.InIndexOrder + `, set_config('lock_timeout', '200', true)`)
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

package saga

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/outbox"
)

// An Op is the operation that a participant is asked to perform for a call.
type Op string

// Operations of a participant. Their names stand in its table.
const (
	Forward    Op = "forward"
	Compensate Op = "compensate"
)

// Barrier is the first statement of a participant's transaction. [Participant] calls it for you; use it directly only if you must
// own the transaction. To refuse a call then, do not roll back, or a repeated call could succeed later: change nothing, call Barrier
// again with [Compensate], and commit.
//
// It reports whether the operation is to be carried out now. It is not when it was already (a duplicate), and a compensation is
// not when the call never came (an empty compensation), which then is refused permanently: a call that comes after its
// compensation gets [ErrCompensated], to be answered as an error. Operations on one key wait for each other. key is a
// [Key] as text.
//
// Any error means that the transaction must roll back. A change that is not made by this transaction must not stand behind a
// barrier.
func Barrier(ctx context.Context, tx pgx.Tx, key string, op Op) (bool, error) {
	return BarrierIn(ctx, tx, outbox.DefaultSchema, key, op)
}

// BarrierIn is [Barrier] with its table in another schema.
func BarrierIn(ctx context.Context, tx pgx.Tx, schema outbox.Schema, key string, op Op) (bool, error) {
	if err := schema.Check(); err != nil {
		return false, err
	}
	if _, err := ParseKey(key); err != nil {
		return false, err
	}
	switch op {
	case Forward:
		return barrierForward(ctx, tx, schema, key)
	case Compensate:
		return barrierCompensate(ctx, tx, schema, key)
	}
	return false, fmt.Errorf("saga: barrier: unknown operation %.40q", string(op))
}

func barrierForward(ctx context.Context, tx pgx.Tx, schema outbox.Schema, key string) (bool, error) {
	tag, err := tx.Exec(ctx, schema.SQL(`insert into {{schema}}.barrier (key, op, by) values ($1, 'forward', 'forward') on conflict do nothing`), key)
	if err != nil {
		return false, fmt.Errorf("saga: barrier: %w", err)
	}
	if tag.RowsAffected() == 1 {
		return true, nil
	}
	var undone bool
	err = tx.QueryRow(ctx, schema.SQL(`select exists (select from {{schema}}.barrier where key = $1 and op = 'compensate')`), key).Scan(&undone)
	if err != nil {
		return false, fmt.Errorf("saga: barrier: %w", err)
	}
	if undone {
		return false, ErrCompensated
	}
	return false, nil
}

func barrierCompensate(ctx context.Context, tx pgx.Tx, schema outbox.Schema, key string) (bool, error) {
	const insert = `
		with forward as (
			insert into {{schema}}.barrier (key, op, by) values ($1, 'forward', 'compensate') on conflict do nothing returning 1
		), compensate as (
			insert into {{schema}}.barrier (key, op, by) values ($1, 'compensate', 'compensate') on conflict do nothing returning 1
		)
		select exists (select from forward), exists (select from compensate)`
	var empty, first bool
	if err := tx.QueryRow(ctx, schema.SQL(insert), key).Scan(&empty, &first); err != nil {
		return false, fmt.Errorf("saga: barrier: %w", err)
	}
	return first && !empty, nil
}

const createBarrier = `
create schema if not exists {{schema}};
create table if not exists {{schema}}.barrier (
    key        text not null,
    op         text not null check (op in ('forward', 'compensate')),
    by         text not null check (by in ('forward', 'compensate')), -- who made the row
    created_at timestamptz not null default now(),
    primary key (key, op)
);
create index if not exists barrier_created_at on {{schema}}.barrier (created_at);
`

// CreateBarrier creates the table of [Barrier] in the database of a participant that has no outbox, whose migrations have it. It may be
// called at each start. [Participant.Purge] deletes its old rows.
func CreateBarrier(ctx context.Context, db interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
}, schema outbox.Schema) error {
	if err := schema.Check(); err != nil {
		return err
	}
	if _, err := db.Exec(ctx, schema.SQL(createBarrier)); err != nil {
		return fmt.Errorf("saga: create the barrier's table: %w", err)
	}
	return nil
}

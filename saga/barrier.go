package saga

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An Op is the operation that a saga asks a participant to perform: apply a call, or undo it.
type Op string

// Operations of a participant. The barrier table stores these values, so they must not change.
const (
	Forward    Op = "forward"
	Compensate Op = "compensate"
)

// Barrier protects a participant against duplicate and late calls. It must be the first statement of the participant's
// transaction. [Participant] calls it for you; use it directly only if you must own the transaction. In that case, do
// not refuse a call by rolling back, or a retry of the call could succeed later. Instead change nothing, call Barrier
// again with [Compensate], and commit.
//
// Barrier reports whether the caller should carry out the operation now. It returns false for a duplicate, and for the
// compensation of a call that never arrived (an empty compensation). A call that arrives after its compensation gets
// [ErrCompensated], which the participant must answer as an error. Operations on the same key block each other. key is
// a [Key] as text.
//
// Roll the transaction back on any error. The barrier protects only changes made in this transaction.
func Barrier(ctx context.Context, tx pgx.Tx, key string, op Op) (bool, error) {
	return BarrierIn(ctx, tx, outbox.DefaultSchema, key, op)
}

// BarrierIn is [Barrier] with its table in another schema.
func BarrierIn(ctx context.Context, tx pgx.Tx, schema outbox.Schema, key string, op Op) (bool, error) {
	return barrier(ctx, anydriver.Pgx{DB: tx}, schema, key, op)
}

// BarrierSQL is [Barrier] for a database/sql transaction; see [outbox.SQLTx].
func BarrierSQL(ctx context.Context, tx outbox.SQLTx, key string, op Op) (bool, error) {
	return BarrierSQLIn(ctx, tx, outbox.DefaultSchema, key, op)
}

// BarrierSQLIn is [BarrierSQL] with its table in another schema.
func BarrierSQLIn(ctx context.Context, tx outbox.SQLTx, schema outbox.Schema, key string, op Op) (bool, error) {
	conn, err := anydriver.SQLTx(tx)
	if err != nil {
		return false, fmt.Errorf("saga: barrier: %w", &mesh.FieldError{Field: "tx", Reason: err.Error()})
	}
	return barrier(ctx, conn, schema, key, op)
}

func barrier(ctx context.Context, tx anydriver.Conn, schema outbox.Schema, key string, op Op) (bool, error) {
	schema = cmp.Or(schema, outbox.DefaultSchema)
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

func barrierForward(ctx context.Context, tx anydriver.Conn, schema outbox.Schema, key string) (bool, error) {
	// With its columns named, the conflict clause fails while a restore has yet to build the primary key.
	const insert = `insert into {{schema}}.barrier (key, op, by) select $1, 'forward', 'forward' where ` + readcommitted.KeepsAlive + `
		on conflict (key, op) do nothing`
	inserted, err := tx.Exec(ctx, schema.SQL(insert), key)
	if err != nil {
		return false, fmt.Errorf("saga: barrier: %w", err)
	}
	if inserted == 1 {
		return true, nil
	}
	var undone bool
	err = anydriver.QueryRow(ctx, tx, schema.SQL(`select exists (select from {{schema}}.barrier where key = $1 and op = 'compensate')`), []any{key}, &undone)
	if err != nil {
		return false, fmt.Errorf("saga: barrier: %w", err)
	}
	if undone {
		return false, ErrCompensated
	}
	warnOfSecondCall(key)
	return false, nil
}

func barrierCompensate(ctx context.Context, tx anydriver.Conn, schema outbox.Schema, key string) (bool, error) {
	const insert = `
		with forward as (
			insert into {{schema}}.barrier (key, op, by) values ($1, 'forward', 'compensate') on conflict do nothing returning 1
		), compensate as (
			insert into {{schema}}.barrier (key, op, by) values ($1, 'compensate', 'compensate') on conflict (key, op) do nothing returning 1
		)
		select exists (select from forward), exists (select from compensate) where ` + readcommitted.KeepsAlive
	var empty, first bool
	if err := anydriver.QueryRow(ctx, tx, schema.SQL(insert), []any{key}, &empty, &first); err != nil {
		return false, fmt.Errorf("saga: barrier: %w", err)
	}
	return first && !empty, nil
}

// createBarrier takes the lock of the schema's migrations. It looks before it creates, because "if not exists" needs the
// right to create.
const createBarrier = `
do $$ begin
	if to_regclass('{{schema}}.barrier') is not null then
		return;
	end if;
	perform pg_advisory_xact_lock(hashtextextended('jetmesh.migrate.%[1]s', 0));
	if not exists (select from pg_namespace where nspname = '%[1]s') then
		create schema if not exists {{schema}};
	end if;
	create table if not exists {{schema}}.barrier (
		key        text not null,
		op         text not null check (op in ('forward', 'compensate')),
		by         text not null check (by in ('forward', 'compensate')), -- who made the row
		created_at timestamptz not null default now(),
		primary key (key, op)
	);
	create index if not exists barrier_created_at on {{schema}}.barrier (created_at);
end $$`

// CreateBarrier creates the table that [Barrier] uses. Only a participant without an outbox needs it, because the
// outbox's migrations create the same table. It is safe to call at every start. An empty schema means "mesh".
// [Participant.Purge] deletes old rows.
func CreateBarrier(ctx context.Context, db interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
}, schema outbox.Schema) error {
	return createBarrierWith(ctx, db.Exec, schema)
}

// CreateBarrierSQL is [CreateBarrier] for database/sql.
func CreateBarrierSQL(ctx context.Context, db *sql.DB, schema outbox.Schema) error {
	return createBarrierWith(ctx, db.ExecContext, schema)
}

func createBarrierWith[R any](ctx context.Context, exec func(context.Context, string, ...any) (R, error), schema outbox.Schema) error {
	schema = cmp.Or(schema, outbox.DefaultSchema)
	if err := schema.Check(); err != nil {
		return err
	}
	if _, err := exec(ctx, schema.SQL(fmt.Sprintf(createBarrier, schema))); err != nil {
		return fmt.Errorf("saga: create the barrier's table: %w", err)
	}
	return nil
}

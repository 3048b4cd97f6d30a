package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

// A Participant is the receiving side of a saga's calls, for a service that keeps its state in Postgres. It runs each
// call in a transaction that starts with [Barrier], so duplicate and late calls have no effect. It is safe for
// concurrent use.
type Participant struct {
	DB *pgxpool.Pool
	// Schema holds the barrier's table, made by the outbox's migrations or by [CreateBarrier]. Default "mesh".
	Schema outbox.Schema
}

// Forward runs do, unless the call with this key (a [Key] as text) was already applied or compensated. It returns:
//
//   - nil if the call is applied, now or earlier. Read the answer from your own tables by the key.
//   - an error matching [ErrCompensated] if the call has no effect and never will. Only this error is a refusal.
//   - any other error if the outcome is unknown. The call may be retried.
//
// If do returns an error, the call is refused permanently: do's changes are rolled back and the refusal is committed.
// Forward's error then has do's text, and matches both do's error and ErrCompensated. Serialization failures and
// deadlocks do not count as refusals.
func (p Participant) Forward(ctx context.Context, key string, do func(tx pgx.Tx) error) error {
	var refused error
	err := p.behindBarrier(ctx, key, Forward, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `savepoint saga_forward`); err != nil {
			return err
		}
		refused = do(tx)
		if refused == nil {
			return nil
		}
		if pg, ok := errors.AsType[*pgconn.PgError](refused); ok && strings.HasPrefix(pg.Code, "40") {
			return refused
		}
		_, err := tx.Exec(ctx, `rollback to savepoint saga_forward`)
		if err == nil {
			_, err = barrierCompensate(ctx, anydriver.Pgx{DB: tx}, p.schema(), key)
		}
		if err != nil {
			// Do not wrap the refusal: it was not stored, so the caller must not report it as final.
			return fmt.Errorf("saga: store the refusal %q: %w", refused.Error(), err)
		}
		return nil
	})
	if err == nil && refused != nil {
		return &refusal{refused}
	}
	return err
}

type refusal struct{ error }

func (r *refusal) Unwrap() []error { return []error{r.error, ErrCompensated} }

// Compensate runs undo if the call with this key was applied and has not been undone yet. Once Compensate returns nil,
// the call has no effect and never will. If undo fails, the transaction rolls back and the saga tries again.
func (p Participant) Compensate(ctx context.Context, key string, undo func(tx pgx.Tx) error) error {
	return p.behindBarrier(ctx, key, Compensate, undo)
}

func (p Participant) behindBarrier(ctx context.Context, key string, op Op, fn func(tx pgx.Tx) error) error {
	if p.DB == nil {
		return errNoDB
	}
	// A transaction of the pool would release its connection if fn ended it, and hasEnded reads that connection.
	conn, err := p.DB.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		first, err := BarrierIn(ctx, tx, p.schema(), key, op)
		if err != nil || !first {
			return err
		}
		if err := fn(tx); err != nil {
			return err
		}
		if hasEnded(tx) {
			return errParticipantEnded
		}
		return nil
	})
}

var (
	errNoDB             = errors.New("saga: Participant.DB is missing")
	errParticipantEnded = errors.New("saga: a participant's function ended the transaction: do not commit or roll back, and return an error to roll back")
)

func (p Participant) schema() outbox.Schema { return cmp.Or(p.Schema, outbox.DefaultSchema) }

// Purge deletes the barrier's keys that were last written more than retention ago, and returns the number of deleted
// rows. 0 means 28 days. Call it daily where no [Relay] runs on the schema. A purged call can no longer be compensated,
// so the retention must exceed the time that a dead saga may wait for its replay.
func (p Participant) Purge(ctx context.Context, retention time.Duration) (int64, error) {
	switch {
	case p.DB == nil:
		return 0, errNoDB
	case retention < 0:
		return 0, errors.New("saga: purge the barrier: the retention is negative")
	}
	if err := check.Retention("retention", retention); err != nil {
		return 0, fmt.Errorf("saga: purge the barrier: %w", err)
	}
	if err := p.schema().Check(); err != nil {
		return 0, err
	}
	db := readcommitted.DB{Pool: p.DB}
	var hasSagas bool
	if err := db.QueryRow(ctx, `select to_regclass($1) is not null`, p.schema().SQL(`{{schema}}.saga`)).Scan(&hasSagas); err != nil {
		return 0, fmt.Errorf("saga: purge the barrier: %w", err)
	}
	return purge(ctx, db, p.schema().SQL(purgeBarrier(hasSagas)), cmp.Or(retention, defaultBarrierRetention))
}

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

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

// A Participant is a service that sagas call, and that keeps its state in Postgres. It runs each call in a transaction behind the
// [Barrier], so a call counts once even if it is repeated or late. Safe for concurrent use.
type Participant struct {
	DB *pgxpool.Pool
	// Schema holds the barrier's table, made by the outbox's migrations or by [CreateBarrier]. Default "mesh".
	Schema outbox.Schema
}

// Forward runs do, unless the call with this key (a [Key] as text) was applied or compensated before. It returns:
//
//   - nil if the call is applied, now or earlier. Read the answer from your own tables by the key.
//   - an error that is [ErrCompensated] if the call has no effect and never will have. Report only this error as a refusal.
//   - any other error if the outcome is open. The call may be repeated.
//
// An error of do refuses the call permanently: its changes are rolled back, the refusal is committed, and Forward returns an error that
// has do's text and is both do's error and ErrCompensated. A serialization failure or a deadlock is no refusal.
func (p Participant) Forward(ctx context.Context, key string, do func(tx pgx.Tx) error) error {
	var refused error
	err := p.behindBarrier(ctx, key, Forward, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `savepoint saga_forward`); err != nil {
			return err
		}
		if refused = do(tx); refused == nil {
			return nil
		}
		if pg, ok := errors.AsType[*pgconn.PgError](refused); ok && strings.HasPrefix(pg.Code, "40") {
			return refused
		}
		_, err := tx.Exec(ctx, `rollback to savepoint saga_forward`)
		if err == nil {
			_, err = barrierCompensate(ctx, tx, p.schema(), key)
		}
		if err != nil {
			// The refusal is not wrapped: the caller must not report it as final.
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

// Compensate runs undo if the call with this key was applied and is not undone yet. After nil the call has no effect and never will
// have. An error of undo rolls everything back, and the saga tries again.
func (p Participant) Compensate(ctx context.Context, key string, undo func(tx pgx.Tx) error) error {
	return p.behindBarrier(ctx, key, Compensate, undo)
}

func (p Participant) behindBarrier(ctx context.Context, key string, op Op, fn func(tx pgx.Tx) error) error {
	if p.DB == nil {
		return errNoDB
	}
	return pgx.BeginFunc(ctx, p.DB, func(tx pgx.Tx) error {
		first, err := BarrierIn(ctx, tx, p.schema(), key, op)
		if err != nil || !first {
			return err
		}
		return fn(tx)
	})
}

var errNoDB = errors.New("saga: Participant.DB is missing")

func (p Participant) schema() outbox.Schema { return cmp.Or(p.Schema, outbox.DefaultSchema) }

// Purge deletes the barrier's keys that were last written more than retention ago, and returns the number of deleted rows. 0 means
// 28 days. Call it daily where no [Relay] runs on the schema. A purged call can no longer be compensated, so the retention must
// exceed the time that a dead saga may wait for its replay.
func (p Participant) Purge(ctx context.Context, retention time.Duration) (int64, error) {
	switch {
	case p.DB == nil:
		return 0, errNoDB
	case retention < 0:
		return 0, errors.New("saga: purge the barrier: the retention is negative")
	}
	if err := p.schema().Check(); err != nil {
		return 0, err
	}
	db := readcommitted.DB{Pool: p.DB}
	var hasSagas bool
	if err := db.QueryRow(ctx, `select to_regclass($1) is not null`, p.schema().SQL(`{{schema}}.saga`)).Scan(&hasSagas); err != nil {
		return 0, fmt.Errorf("saga: purge the barrier: %w", err)
	}
	return purge(ctx, db, p.schema().SQL(purgeBarrier(hasSagas)), cmp.Or(retention, 4*DefaultRetention))
}

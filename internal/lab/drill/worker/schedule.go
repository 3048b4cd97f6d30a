//go:build unix

package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/outbox"
)

// scheduledActions returns four events of a new aggregate. They are due at the same time, so they must arrive in write
// order.
func scheduledActions() []action {
	key, delay := newAggregate(), rand.N(4*time.Second)+time.Millisecond
	actions := make([]action, 4)
	for i := range actions {
		actions[i] = key.next()
		actions[i].delay = delay
	}
	return actions
}

// due returns the due time of a scheduled action, or null for any other action. It uses the database's clock, because a
// fault may have shifted the writer's clock.
func (a action) due(ctx context.Context, tx pgx.Tx) (due pgtype.Timestamptz, err error) {
	if a.delay == 0 {
		return due, nil
	}
	var micros int64 // unlike a timestamp, a number does not depend on DateStyle
	err = tx.QueryRow(ctx, `select (extract(epoch from now()) * 1e6)::bigint`).Scan(&micros)
	return pgtype.Timestamptz{Time: time.UnixMicro(micros + a.delay.Microseconds()), Valid: true}, err
}

// cancel tries to cancel a scheduled event. The oracle learns the result from drill_order.cancelled.
func (w *writer) cancel(ctx context.Context, key string) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	_ = outbox.New(w.pool).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `select pg_advisory_xact_lock_shared($1)`, workload.WritersLock); err != nil {
			return err
		}
		tag, err := tx.Exec(ctx, workload.CancelOrder, key)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
		return outbox.New(nil).Cancel(ctx, tx, key)
	})
}

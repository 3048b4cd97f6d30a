package flowstore

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/outbox"
)

// MoveTimer gives the scheduled event of a flow's timer another time, and notes that time in the flow.
func (s Store) MoveTimer(ctx context.Context, id, timerID string, to time.Time) error {
	return s.change(ctx, func(ctx context.Context, tx Tx, pgTx pgx.Tx) error {
		row, err := tx.LockID(ctx, id) // before the event, as the flow's handler does
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		err = outbox.New(nil).WithSchema(s.Schema).Reschedule(ctx, pgTx, timerID, to)
		if err != nil || row.TimerID != timerID {
			return err
		}
		moved := row.Flow
		moved.Version++
		moved.DueAt = to
		return tx.Save(ctx, row, flowstate.Result{Flow: moved, Changed: true})
	})
}

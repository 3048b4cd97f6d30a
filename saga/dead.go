package saga

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// DeadEventType is the type of the event that is written when a saga becomes dead. The event's aggregate type is
// "saga", its aggregate id is the saga's id, and its payload is a [DeadEvent]. Handlers subscribe to this name, so it
// must not change.
const DeadEventType = "mesh.saga.dead"

// DeadEvent is the payload of [DeadEventType].
type DeadEvent struct {
	ID        string          `json:"id"`
	Name      string          `json:"name"`
	Cause     string          `json:"cause"` // the error that started the rollback
	Attempts  int             `json:"attempts"`
	CreatedAt time.Time       `json:"createdAt"`
	Steps     []DeadEventStep `json:"steps"` // the steps that could not be undone
}

// A DeadEventStep is a step that could not be undone.
type DeadEventStep struct {
	Seq   int    `json:"seq"`
	Code  string `json:"code"`
	Error string `json:"error"` // the first 500 characters; [Operator.Get] returns the full text
}

// markDead marks a saga and its unfinished steps as dead and writes the DeadEventType event, in one transaction.
func (r *Relay) markDead(ctx context.Context, c *claim) error {
	return outbox.New(r.cfg.Pool).InTx(ctx, func(_ context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `set transaction isolation level read committed; `+readcommitted.Settings); err != nil {
			return fmt.Errorf("saga: give up a saga: %w", err)
		}
		return r.markDeadIn(ctx, tx, c)
	})
}

func (r *Relay) markDeadIn(ctx context.Context, tx pgx.Tx, c *claim) error {
	var notes relayNotes
	if r.cfg.BarrierRetention > 0 && r.cfg.BarrierRetention < defaultBarrierRetention {
		notes.BarrierRetention = r.cfg.BarrierRetention
	}
	d := DeadEvent{ID: c.ID, Name: c.name}
	rows, err := tx.Query(ctx, r.cfg.Schema.SQL(`
		update {{schema}}.saga set outcome = 'dead', owner = '', settled_at = now(), updated_at = now(), result = $3::json
		where id = $1::uuid and outcome = 'aborting' and epoch = $2 returning coalesce(cause, ''), attempts, created_at`), c.ID, c.Epoch, nullIfEmpty(notes.addTo(c.undoState)))
	if err != nil {
		return fmt.Errorf("saga: give up a saga: %w", err)
	}
	known := false
	if _, err = pgx.ForEachRow(rows, []any{&d.Cause, &d.Attempts, &d.CreatedAt}, func() error { known = true; return nil }); err != nil {
		return fmt.Errorf("saga: give up a saga: %w", err)
	}
	if !known {
		return ErrFenced
	}
	rows, err = tx.Query(ctx, r.cfg.Schema.SQL(`
		with dead as (
			update {{schema}}.saga_step set state = 'DEAD', updated_at = now(), error = case state
				when 'COMPENSATING' then concat_ws('; earlier: ', 'the process ended or lost its lease during this compensation', error)
				else error end
			where saga_id = $1::uuid and state in ('PENDING', 'EXECUTED', 'COMPENSATING', 'FAILED') returning seq, code, error
		)
		select seq, code, left(coalesce(error, ''), 500) from dead order by seq`), c.ID)
	if err != nil {
		return fmt.Errorf("saga: give up its steps: %w", err)
	}
	if d.Steps, err = pgx.CollectRows(rows, pgx.RowToStructByPos[DeadEventStep]); err != nil {
		return fmt.Errorf("saga: give up its steps: %w", err)
	}
	payload, err := json.Marshal(d)
	if err != nil {
		return fmt.Errorf("saga: encode the event of a dead saga: %w", err)
	}
	event := deadEvent(r.cfg.DeadConsumer, c.ID)
	event.TraceID, event.Payload = c.traceID, payload
	event.IdempotencyKey = fmt.Sprintf("saga-dead:%s:%d", c.ID, c.Epoch)
	_, err = outbox.New(nil).WithSchema(r.cfg.Schema).Write(ctx, tx, event)
	fault("bury")
	return outboxError(err)
}

func deadEvent(consumer, id string) mesh.Event {
	return mesh.Event{Consumer: consumer, Type: DeadEventType, AggregateType: "saga", AggregateID: id}
}

func checkDeadConsumer(consumer string) error {
	e := deadEvent(consumer, "any")
	e.Payload = []byte("{}")
	if err := e.Validate(); err != nil {
		return fmt.Errorf("DeadConsumer: %w", err)
	}
	return nil
}

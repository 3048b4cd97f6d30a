package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/obs/advice"
	"jetmesh/internal/pg/lazytx"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

// An Operator lists and inspects sagas, and replays or skips failed compensations. It is safe for concurrent use.
type Operator struct {
	DB     *pgxpool.Pool
	Schema outbox.Schema // default "mesh"
}

// A StateError reports that the saga's state does not allow an operation.
type StateError struct {
	Op      string // the refused operation, such as "replay"
	ID      string // the saga's id
	Outcome string // the saga's current outcome
	Reason  string // set if the outcome alone does not explain the refusal
}

func (e *StateError) Error() string {
	if e.Reason != "" {
		return fmt.Sprintf("saga: cannot %s saga %s: %s", e.Op, e.ID, e.Reason)
	}
	return fmt.Sprintf("saga: cannot %s saga %s: it is %s", e.Op, e.ID, e.Outcome)
}

// A Decision holds the details that accompany an operator's action.
type Decision struct {
	By, Reason string // who decided and why; stored with a skipped step
	// Version is the [Saga.Version] that the operator last saw. If it is set and the saga has changed since, the action
	// fails with [ErrStaleDecision].
	Version string
}

// Replay makes a saga due for compensation now: a dead saga gets five new passes, and a waiting saga skips its backoff.
// It returns the updated saga. The error is [ErrNotFound], [ErrStaleDecision], or a [*StateError] if the saga is
// neither dead nor waiting for its next pass.
//
// A participant that has purged the call's key answers with success and undoes nothing; see [Participant.Purge]. If the
// saga is old enough for that, Replay logs a warning, and the result has a ReplayWarning, as has that of [Operator.Get].
func (o Operator) Replay(ctx context.Context, id string, d Decision) (Detail, error) {
	o.Schema = cmp.Or(o.Schema, outbox.DefaultSchema)
	replayed, err := o.modifyIdleSaga(ctx, "replay", id, d, func(tx pgx.Tx, _ Saga) error {
		if _, err := tx.Exec(ctx, o.Schema.SQL(`
			update {{schema}}.saga set attempts = case when outcome = 'dead' then 0 else attempts end,
				outcome = 'aborting', epoch = epoch + 1, owner = '', due_at = now(), settled_at = null, updated_at = now() where id = $1::uuid`), id); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, o.Schema.SQL(`update {{schema}}.saga_step set state = 'FAILED', updated_at = now() where saga_id = $1::uuid and state = 'DEAD'`), id)
		return err
	})
	if err == nil && replayed.ReplayWarning != "" {
		advice.TooOldToUndo.Warn(advice.Logger(advice.On(ctx, o.DB))).Ctx(ctx).Str("saga_id", id).Str("name", replayed.Name).
			Msg("a replayed saga is older than the barrier's retention, so its undo may find nothing: check the called systems")
	}
	return replayed, err
}

// SkipStep marks a step as needing no compensation, because an operator has undone it by hand or accepts its effect. If
// no other step is left to undo, the saga becomes compensated. The error is [ErrNotFound] for an unknown saga or step,
// [ErrStaleDecision], or a [*StateError] if the saga is neither dead nor waiting for its next pass, or the step needs
// no compensation.
func (o Operator) SkipStep(ctx context.Context, id string, seq int, d Decision) (Detail, error) {
	o.Schema = cmp.Or(o.Schema, outbox.DefaultSchema)
	return o.modifyIdleSaga(ctx, "skip a step of", id, d, func(tx pgx.Tx, s Saga) error {
		var state string
		err := tx.QueryRow(ctx, o.Schema.SQL(`select state from {{schema}}.saga_step where saga_id = $1::uuid and seq = $2`), id, seq).Scan(&state)
		switch {
		case errors.Is(err, pgx.ErrNoRows):
			return fmt.Errorf("%w: step %d of saga %s", ErrNotFound, seq, id)
		case err != nil:
			return err
		case !needsCompensation(state):
			return &StateError{Op: "skip a step of", ID: id, Outcome: s.Outcome, Reason: fmt.Sprintf("step %d is %s", seq, state)}
		}
		note := truncateText(fmt.Sprintf("skipped by %s: %s", cmp.Or(d.By, "somebody"), cmp.Or(d.Reason, "no reason given")))
		if _, err := tx.Exec(ctx, o.Schema.SQL(`
			update {{schema}}.saga_step set state = 'SKIPPED', error = concat_ws('; ', error, $3::text), updated_at = now() where saga_id = $1::uuid and seq = $2`), id, seq, note); err != nil {
			return err
		}
		_, err = tx.Exec(ctx, o.Schema.SQL(`
			with still as (
				select exists (select from {{schema}}.saga_step where saga_id = $1::uuid
					and state in ('PENDING', 'EXECUTED', 'COMPENSATING', 'FAILED', 'DEAD')) as left
			)
			update {{schema}}.saga set epoch = epoch + 1, updated_at = now(),
				outcome = case when still.left then outcome else 'compensated' end,
				settled_at = case when still.left then settled_at else now() end
			from still where id = $1::uuid`), id)
		return err
	})
}

func (o Operator) db() readcommitted.DB { return readcommitted.DB{Pool: o.DB} }

// modifyIdleSaga locks a saga and applies change, provided the saga is dead, or is aborting and no process holds its
// lease.
func (o Operator) modifyIdleSaga(ctx context.Context, op, id string, decision Decision, change func(tx pgx.Tx, s Saga) error) (d Detail, err error) {
	if err := errors.Join(o.Schema.Check(), checkID(id)); err != nil {
		return Detail{}, err
	}
	tx, err := o.DB.BeginTx(ctx, readcommitted.Options)
	if err != nil {
		return Detail{}, fmt.Errorf("saga: %s saga %s: %w", op, id, err)
	}
	err = lazytx.Func(ctx, tx, func() error {
		s, busy, err := o.lock(ctx, tx, id)
		switch {
		case err != nil:
			return err
		case decision.Version != "" && decision.Version != s.Version():
			return fmt.Errorf("%w: saga %s is at version %s", ErrStaleDecision, id, s.Version())
		case s.Outcome != OutcomeDead && s.Outcome != OutcomeAborting:
			return &StateError{Op: op, ID: id, Outcome: s.Outcome}
		case s.Outcome == OutcomeAborting && busy:
			return &StateError{Op: op, ID: id, Outcome: s.Outcome, Reason: "it is being compensated by " + s.Owner}
		}
		if err := change(tx, s); err != nil {
			return err
		}
		d, err = o.readDetail(ctx, tx, id)
		return err
	})
	readcommitted.ResetIfReadOnly(o.DB, err)
	var refused *StateError
	if err != nil && !errors.As(err, &refused) && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrStaleDecision) {
		err = fmt.Errorf("saga: %s saga %s: %w", op, id, err)
	}
	return d, err
}

func (o Operator) lock(ctx context.Context, tx pgx.Tx, id string) (s Saga, busy bool, err error) {
	err = tx.QueryRow(ctx, o.Schema.SQL(`select outcome, owner, epoch, updated_at, owner <> '' and due_at > now() from {{schema}}.saga where id = $1::uuid for update`), id).
		Scan(&s.Outcome, &s.Owner, &s.Epoch, &s.UpdatedAt, &busy)
	if errors.Is(err, pgx.ErrNoRows) {
		err = fmt.Errorf("%w: saga %s", ErrNotFound, id)
	}
	return s, busy, err
}

func checkID(id string) error {
	if _, err := uuid.Parse(id); err != nil {
		return fmt.Errorf("%w: a saga's id is a UUID", ErrNotFound)
	}
	return nil
}

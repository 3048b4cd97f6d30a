package saga

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

const (
	// maxRecordings bounds the rollbacks of a saga whose rows keep vanishing.
	maxRecordings = 3
	// rememberFor is how long a process waits for Postgres, to see whether it still has a failed saga.
	rememberFor = 24 * time.Hour
)

// A repeat may have begun the saga again. The log is whole once that has committed, or has ended with all calls that this
// execution has made. Step $4 had no effect.
const logIsWhole = `
select exists (select from {{schema}}.saga h where id = $1::uuid and (outcome = 'committed' or (outcome <> 'running' or epoch = $3) and $2::int = (
	select count(*) from {{schema}}.saga_step s where s.saga_id = h.id and s.seq <= $2::int and (s.state <> 'NOT_APPLIED' or s.seq = $4))))`

const recordHeader = `
insert into {{schema}}.saga (id, epoch, name, owner, trace_id, due_at, result, cause, request_id, service, request_digest)
values ($1::uuid, $2, $3, $4, $5, now() + $6::interval, $7::json, $8, $9, $10, $11) on conflict do nothing`

// A relay may have undone the steps that survived, or be doing so. It must begin again.
const reopenSaga = `
update {{schema}}.saga set outcome = 'aborting', epoch = epoch + 1, owner = '', due_at = now(), settled_at = null, updated_at = now()
where id = $1::uuid and outcome in ('aborting', 'compensated', 'dead') and (owner, epoch) <> ($2, $3 + 1::bigint)`

const recordStep = `
insert into {{schema}}.saga_step as s (saga_id, seq, code, state, request, result, blank)
values ($1::uuid, $2, $3, $4, $5::json, $6::json, nullif($7::text[], '{}'))
on conflict (saga_id, seq) do update set state = excluded.state, result = excluded.result
where s.state in ('PENDING', 'NOT_APPLIED') and excluded.state <> 'NOT_APPLIED'`

// recordAgain writes from memory what a failover or a restore has taken from the log of a failed saga.
func (r *run) recordAgain(ctx context.Context, cause error) (lost bool, err error) {
	if !r.hasDurableSteps() {
		return false, nil
	}
	store := r.x.store
	var whole bool
	refused := 0
	if r.lastCall != nil && r.lastCall.State == StepNotApplied {
		refused = r.lastCall.Seq
	}
	err = store.db.QueryRow(ctx, store.schema.SQL(logIsWhole), r.header.ID, r.loggedSteps, r.header.Epoch, refused).Scan(&whole)
	if err == nil && !whole {
		r.recordings++
		err = outbox.New(r.x.cfg.Pool).InTx(outbox.Apart(ctx), func(ctx context.Context, tx pgx.Tx) error { return r.record(ctx, tx, cause) })
	}
	if err != nil {
		return false, fmt.Errorf("saga: settle: %w", err)
	}
	if !whole {
		r.logger.Warn().Msg("the database had lost a saga's steps; they are recorded again")
	}
	return !whole, nil
}

func (r *run) record(ctx context.Context, tx pgx.Tx, cause error) error {
	h, sql := r.header, r.x.store.schema.SQL
	if _, err := tx.Exec(ctx, `set transaction isolation level read committed; `+readcommitted.Settings); err != nil {
		return err
	}
	inserted, err := r.recordHeader(ctx, tx, cause)
	if err != nil {
		return err
	}
	// The lock keeps a relay from claiming the saga before it has all its steps.
	var outcome string
	var epoch int64
	if err := tx.QueryRow(ctx, sql(selectOutcome+` for update`), h.ID).Scan(&outcome, &epoch); err != nil {
		return err
	}
	if r.isAnothers(outcome, epoch) {
		return ErrInProgress // this execution's calls are to be undone only if the repeat fails
	}
	if _, err := tx.Exec(ctx, sql(reopenSaga), h.ID, h.Owner, h.Epoch); err != nil {
		return err
	}
	r.remembered.recordOutcome(r.lastCall)
	for _, s := range r.remembered.steps {
		if _, err := tx.Exec(ctx, sql(recordStep), h.ID, s.Seq, s.Code, s.State, nullableJSON(s.Request), nullableJSON(s.Result), s.blank); err != nil {
			return err
		}
	}
	if inserted && r.mayHaveCommitted(ctx, cause) {
		return r.leaveToOperator(ctx, tx)
	}
	return nil
}

// recordHeader leaves out the Work.ID if a repeat has taken it meanwhile.
func (r *run) recordHeader(ctx context.Context, tx pgx.Tx, cause error) (inserted bool, err error) {
	h := r.header
	insert := func(id, scope *string, digest []byte) (bool, error) {
		tag, err := tx.Exec(ctx, r.x.store.schema.SQL(recordHeader), h.ID, h.Epoch, h.Name, h.Owner, h.TraceID, h.Lease,
			nullIfEmpty(h.undoState), storedText(r.explain(cause)), id, scope, digest)
		return tag.RowsAffected() > 0, err
	}
	if r.request.id != "" {
		inserted, err = insert(&r.request.id, new(r.ownScope()), r.request.digest)
	}
	if inserted || err != nil {
		return inserted, err
	}
	return insert(nil, nil, nil)
}

// mayHaveCommitted reports whether a COMMIT may have succeeded. A missing header does not tell: the saga may have been
// purged, or the server may be a former primary.
func (r *run) mayHaveCommitted(ctx context.Context, cause error) bool {
	switch {
	case r.aborted:
		return false
	case r.inDoubt:
		return r.x.cfg.Transactor != nil || !r.rolledBack(ctx, cause)
	}
	return errors.Is(cause, errSaveEnded) || errors.Is(cause, errFalseSuccess)
}

const doubtSteps = `
with h as (update {{schema}}.saga set outcome = 'aborting' where id = $1::uuid)
update {{schema}}.saga_step set error = 'not tried: the database lost the saga during its COMMIT; replay it unless its change is saved'
where saga_id = $1::uuid and state <> 'NOT_APPLIED'`

// leaveToOperator makes the saga dead, which undoes nothing and raises the alarms.
func (r *run) leaveToOperator(ctx context.Context, tx pgx.Tx) error {
	h := r.header
	if _, err := tx.Exec(ctx, r.x.store.schema.SQL(doubtSteps), h.ID); err != nil {
		return err
	}
	return r.x.relay.markDeadIn(ctx, tx, &claim{sagaRef: h.sagaRef, name: h.Name, traceID: h.TraceID, undoState: h.undoState})
}

// explain corrects the cause of a saga whose write matched no row because the row was lost.
func (r *run) explain(cause error) error {
	if r.recordings > 0 && errors.Is(cause, ErrFenced) {
		return errLogLost
	}
	return cause
}

// recordOrRemember is [run.recordAgain] for a failover that outlasts Execute. The relay undoes what it records later. It
// uses a timer, so that an executor has no goroutine and needs no Close.
func (r *run) recordOrRemember(cause error, until time.Time) (lost bool) {
	ctx, cancel := context.WithTimeout(context.Background(), pollTimeout)
	defer cancel()
	lost, err := r.recordAgain(ctx, cause)
	if err != nil {
		r.remember(cause, until)
	}
	return lost
}

func (r *run) remember(cause error, until time.Time) {
	if r.hasDurableSteps() && time.Now().Before(until) {
		time.AfterFunc(r.x.cfg.SettleTimeout, func() { r.recordOrRemember(cause, until) })
	}
}

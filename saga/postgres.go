package saga

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

// postgresLog is the durable sagaLog.
type postgresLog struct {
	db     readcommitted.DB
	schema outbox.Schema
}

const beginSaga = `
with h as (
	insert into {{schema}}.saga (id, name, owner, trace_id, due_at, result) values ($1::uuid, $2, $3, $4, now() + $5::interval, $6::json) returning id
)`

func (p *postgresLog) Begin(ctx context.Context, h sagaHeader, first loggedStep) error {
	return p.insertStep(ctx, "begin a saga", first, beginSaga, h.ID, h.Name, h.Owner, h.TraceID, h.Lease, nullIfEmpty(h.undoState))
}

// The share lock makes an append wait for a relay's uncommitted claim, so that it sees the new epoch.
const appendStep = `
with h as (
	select id from {{schema}}.saga where id = $1::uuid and outcome = 'running' and epoch = $2 for share
), executed as (
	update {{schema}}.saga_step s set state = $3, result = $4::json, error = $5, updated_at = now() from h where s.saga_id = h.id and s.seq = $6
)`

func (p *postgresLog) Append(ctx context.Context, ref sagaRef, before *callOutcome, next loggedStep) error {
	return p.insertStep(ctx, "append a step", next, appendStep, ref.ID, ref.Epoch, before.State, nullableJSON(before.Result), nullIfEmpty(before.Error), before.Seq)
}

const insertStep = `
insert into {{schema}}.saga_step (saga_id, state, seq, code, request, blank)
select id, 'PENDING', $%d::int, $%d::text, $%d::json, nullif($%d::text[], '{}') from h`

// insertStep adds a step to the saga that the clause with selects as h.
func (p *postgresLog) insertStep(ctx context.Context, what string, s loggedStep, with string, args ...any) error {
	n := len(args)
	return p.execFenced(ctx, what, with+fmt.Sprintf(insertStep, n+1, n+2, n+3, n+4), append(args, s.Seq, s.Code, nullableJSON(s.Request), s.blank)...)
}

const commitSaga = `
with h as (
	update {{schema}}.saga set outcome = 'committed', settled_at = now(), updated_at = now(), owner = ''
	where id = $1::uuid and outcome = 'running' and epoch = $2 returning id
)
update {{schema}}.saga_step s set state = 'CONFIRMED', result = case when s.seq = $3 then $4::json else s.result end, updated_at = now()
from h where s.saga_id = h.id and ` + readcommitted.KeepsAlive

func (p *postgresLog) Decide(ctx context.Context, tx pgx.Tx, ref sagaRef, last *callOutcome) error {
	tag, err := tx.Exec(ctx, p.schema.SQL(commitSaga), ref.ID, ref.Epoch, last.Seq, nullableJSON(last.Result))
	switch {
	case err != nil:
		return fmt.Errorf("saga: decide: %w", err)
	case tag.RowsAffected() == 0:
		return ErrFenced
	}
	return nil
}

const settleSaga = `
with h as (
	update {{schema}}.saga set outcome = 'aborting', epoch = epoch + 1, cause = $3, due_at = now() + $4::interval, updated_at = now()
	where id = $1::uuid and outcome = 'running' and epoch = $2 returning id, outcome, epoch
), executed as (
	update {{schema}}.saga_step s set state = $5, result = $6::json, error = $7, updated_at = now() from h where s.saga_id = h.id and s.seq = $8
)
select outcome, epoch from h`

func (p *postgresLog) Settle(ctx context.Context, h sagaHeader, last *callOutcome, cause string) (settlement, error) {
	if last == nil {
		last = &callOutcome{State: StepPending}
	}
	var s settlement
	err := p.db.QueryRow(ctx, p.schema.SQL(settleSaga), h.ID, h.Epoch, cause, h.Lease, last.State, nullableJSON(last.Result), nullIfEmpty(last.Error), last.Seq).
		Scan(&s.Outcome, &s.Epoch)
	if err == nil {
		s.Ours = true
		return s, nil
	}
	if !errors.Is(err, pgx.ErrNoRows) {
		return s, fmt.Errorf("saga: settle: %w", err)
	}
	var owner string
	err = p.db.QueryRow(ctx, p.schema.SQL(`select outcome, epoch, owner from {{schema}}.saga where id = $1::uuid`), h.ID).Scan(&s.Outcome, &s.Epoch, &owner)
	if errors.Is(err, pgx.ErrNoRows) {
		return s, nil
	}
	if err != nil {
		return s, fmt.Errorf("saga: settle: %w", err)
	}
	// The saga is still ours if an earlier Settle aborted it and only the response was lost.
	s.Ours = s.Outcome == OutcomeAborting && owner == h.Owner && s.Epoch == h.Epoch+1
	return s, nil
}

const selectSteps = `select seq, code, state, request::text, result::text, blank from {{schema}}.saga_step where saga_id = $1::uuid order by seq`

func (p *postgresLog) Steps(ctx context.Context, ref sagaRef) ([]loggedStep, error) {
	rows, err := p.db.Query(ctx, p.schema.SQL(selectSteps), ref.ID)
	if err != nil {
		return nil, fmt.Errorf("saga: read the steps: %w", err)
	}
	steps, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (s loggedStep, err error) {
		var request string
		var result *string
		err = row.Scan(&s.Seq, &s.Code, &s.State, &request, &result, &s.blank)
		s.Request = json.RawMessage(request)
		if result != nil {
			s.Result = json.RawMessage(*result)
		}
		return s, err
	})
	if err != nil {
		return nil, fmt.Errorf("saga: read the steps: %w", err)
	}
	return steps, nil
}

const startStep = `
with h as (
	select id from {{schema}}.saga where id = $1::uuid and outcome = 'aborting' and epoch = $2 for share
)
update {{schema}}.saga_step s set state = 'COMPENSATING', attempts = attempts + 1, updated_at = now() from h where s.saga_id = h.id and s.seq = $3`

func (p *postgresLog) Start(ctx context.Context, ref sagaRef, seq int) error {
	return p.execFenced(ctx, "start a compensation", startStep, ref.ID, ref.Epoch, seq)
}

const endStep = `
with h as (
	select id from {{schema}}.saga where id = $1::uuid and outcome = 'aborting' and epoch = $2 for share
)
update {{schema}}.saga_step s set state = $4, error = coalesce($5, error), updated_at = now() from h where s.saga_id = h.id and s.seq = $3`

func (p *postgresLog) End(ctx context.Context, ref sagaRef, seq int, state, failure string) error {
	return p.execFenced(ctx, "end a compensation", endStep, ref.ID, ref.Epoch, seq, state, nullIfEmpty(failure))
}

const closeSaga = `
update {{schema}}.saga h set outcome = 'compensated', owner = '', settled_at = now(), updated_at = now()
where id = $1::uuid and outcome = 'aborting' and epoch = $2 and not exists (
	select from {{schema}}.saga_step s where s.saga_id = h.id and s.state in ('PENDING', 'EXECUTED', 'COMPENSATING', 'FAILED', 'DEAD', 'CONFIRMED')
)`

func (p *postgresLog) Close(ctx context.Context, ref sagaRef, done bool) error {
	if done {
		return p.execFenced(ctx, "close a saga", closeSaga, ref.ID, ref.Epoch)
	}
	return p.execFenced(ctx, "leave a saga to the relay",
		`update {{schema}}.saga set owner = '', due_at = now(), updated_at = now() where id = $1::uuid and outcome = 'aborting' and epoch = $2`, ref.ID, ref.Epoch)
}

func (p *postgresLog) Extend(ctx context.Context, ref sagaRef, lease time.Duration) error {
	return p.execFenced(ctx, "extend a lease",
		`update {{schema}}.saga set due_at = now() + $3::interval where id = $1::uuid and outcome in ('running', 'aborting') and epoch = $2`, ref.ID, ref.Epoch, lease)
}

// execFenced runs a statement and returns ErrFenced if it affects no row.
func (p *postgresLog) execFenced(ctx context.Context, what, sql string, args ...any) error {
	tag, err := p.db.Exec(ctx, p.schema.SQL(sql), args...)
	switch {
	case err != nil:
		return fmt.Errorf("saga: %s: %w", what, explainSchema(err))
	case tag.RowsAffected() == 0:
		return ErrFenced
	}
	return nil
}

// nullableJSON converts JSON to a query parameter; nil becomes NULL.
func nullableJSON(data json.RawMessage) *string {
	if data == nil {
		return nil
	}
	s := string(data)
	return &s
}

func nullIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// notMigrated reports whether err says that a table or a column is missing.
func notMigrated(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (pg.Code == pgerrcode.UndefinedTable || pg.Code == pgerrcode.UndefinedColumn)
}

func explainSchema(err error) error {
	if notMigrated(err) {
		return fmt.Errorf("%w; run `jetmesh migrate up`", err)
	}
	return err
}

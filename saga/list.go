package saga

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Saga is the stored state of one saga, as [Operator] returns it.
type Saga struct {
	ID        string
	Name      string
	Outcome   string
	TraceID   string
	Cause     string // the error that started the rollback; "" if there was none
	Attempts  int    // compensation passes by a relay since the saga began or was replayed from dead; those within RetryFor count as one
	Epoch     int64
	Owner     string // the process that holds the lease; "" if there is none
	CreatedAt time.Time
	UpdatedAt time.Time
	SettledAt time.Time // zero until the saga is committed, compensated or dead
	DueAt     time.Time // when a relay may claim the saga (lease expiry or next pass); zero once it has ended
	Steps     int
	UndoError string // for a dead saga, the last error of the step that could not be undone
}

// Version changes whenever a process takes the saga over, or an operator replays it or skips a step. See [Decision].
func (s Saga) Version() string { return fmt.Sprintf("%d-%d", s.Epoch, s.UpdatedAt.UnixMicro()) }

// A StepStatus is the stored state of one step. It omits the request and the result, which are business data.
type StepStatus struct {
	Seq       int
	Code      string
	State     string
	Attempts  int    // compensation attempts
	Error     string // the most recent error
	Answered  bool   // true if the call's result is stored
	CreatedAt time.Time
	UpdatedAt time.Time
}

// A Detail is a saga with its steps, in execution order.
type Detail struct {
	Saga
	StepList []StepStatus
	// ReplayWarning is set if a saga that is not yet undone is older than the barrier's retention, so that its undo may
	// find nothing. The retention is taken as 28 days, or as the RelayConfig.BarrierRetention of the relay that gave the
	// saga up if that is shorter.
	ReplayWarning string
}

// A Filter selects sagas; fields that are set must all match.
type Filter struct {
	Outcome     string // one of the Outcome constants
	Name        string
	TraceID     string
	RequestID   string    // the Work.ID that the saga was started with
	CreatedFrom time.Time // inclusive
	CreatedTo   time.Time // exclusive
}

// Page sizes of [Operator.List].
const (
	defaultLimit = 50
	MaxLimit     = 200
)

// A Page is one page of a list, newest first.
type Page struct {
	Items      []Saga
	NextCursor string // "" on the last page
}

// A Summary counts unfinished sagas by outcome. Each count is capped at 100,000.
type Summary struct{ Running, Aborting, Dead int64 }

const sagaColumns = `h.id::text, h.name, h.outcome, h.trace_id, coalesce(h.cause, ''), h.attempts, h.epoch, h.owner, h.created_at, h.updated_at, h.settled_at,
	case when h.outcome in ('running', 'aborting') then h.due_at end, (select count(*) from {{schema}}.saga_step s where s.saga_id = h.id),
	coalesce(case when h.outcome = 'dead' then
		(select s.error from {{schema}}.saga_step s where s.saga_id = h.id and s.state = 'DEAD' order by s.seq desc limit 1) end, '')`

func scanSaga(row pgx.CollectableRow) (s Saga, err error) {
	var settled, due *time.Time
	err = row.Scan(&s.ID, &s.Name, &s.Outcome, &s.TraceID, &s.Cause, &s.Attempts, &s.Epoch, &s.Owner, &s.CreatedAt, &s.UpdatedAt, &settled, &due, &s.Steps, &s.UndoError)
	if settled != nil {
		s.SettledAt = *settled
	}
	if due != nil {
		s.DueAt = *due
	}
	return s, err
}

// List returns one page of sagas, the newest first. A handler's saga with a Work.ID is as old as its event. limit is 1 to
// [MaxLimit]; 0 means 50. cursor is the previous page's NextCursor, or "" for the first page. An
// invalid argument returns a [*mesh.FieldError].
func (o Operator) List(ctx context.Context, f Filter, limit int, cursor string) (Page, error) {
	o.Schema = cmp.Or(o.Schema, outbox.DefaultSchema)
	limit = cmp.Or(limit, defaultLimit)
	if limit < 1 || limit > MaxLimit {
		return Page{}, &mesh.FieldError{Field: "limit", Reason: fmt.Sprintf("must be 1 to %d, not %d", MaxLimit, limit)}
	}
	if err := errors.Join(o.Schema.Check(), f.check()); err != nil {
		return Page{}, err
	}
	var conditions []string
	var args []any
	where := func(condition string, value any) {
		args = append(args, value)
		conditions = append(conditions, strings.ReplaceAll(condition, "?", fmt.Sprintf("$%d", len(args))))
	}
	if cursor != "" {
		before, err := parseCursor(cursor)
		if err != nil {
			return Page{}, err
		}
		where("h.id < ?::uuid", before)
	}
	for _, c := range []struct{ column, value string }{{"outcome", f.Outcome}, {"name", f.Name}, {"trace_id", f.TraceID}, {"request_id", f.RequestID}} {
		if c.value != "" {
			where("h."+c.column+" = ?", c.value)
		}
	}
	if f.Outcome != "" && f.Outcome != OutcomeCommitted {
		conditions = append(conditions, "h.outcome <> 'committed'") // lets the planner use the partial index
	}
	if !f.CreatedFrom.IsZero() {
		where("h.created_at >= ?", f.CreatedFrom)
	}
	if !f.CreatedTo.IsZero() {
		where("h.created_at < ?", f.CreatedTo)
	}
	sql := "select " + sagaColumns + " from {{schema}}.saga h"
	if len(conditions) > 0 {
		sql += " where " + strings.Join(conditions, " and ")
	}
	args = append(args, limit+1)
	sql += fmt.Sprintf(" order by h.id desc limit $%d", len(args))
	rows, err := o.db().Query(ctx, o.Schema.SQL(sql), args...)
	if err != nil {
		return Page{}, fmt.Errorf("saga: list: %w", err)
	}
	items, err := pgx.CollectRows(rows, scanSaga)
	if err != nil {
		return Page{}, fmt.Errorf("saga: list: %w", err)
	}
	page := Page{Items: items}
	if len(items) > limit {
		page.Items = items[:limit]
		page.NextCursor = base64.RawURLEncoding.EncodeToString([]byte(page.Items[limit-1].ID))
	}
	return page, nil
}

func parseCursor(cursor string) (string, error) {
	id, err := base64.RawURLEncoding.DecodeString(cursor)
	if err == nil {
		_, err = uuid.Parse(string(id))
	}
	if err != nil {
		return "", &mesh.FieldError{Field: "cursor", Reason: "is not from a page of sagas"}
	}
	return string(id), nil
}

func (f Filter) check() error {
	if f.Outcome != "" && !slices.Contains([]string{OutcomeRunning, OutcomeCommitted, OutcomeAborting, OutcomeCompensated, OutcomeDead}, f.Outcome) {
		return &mesh.FieldError{Field: "outcome", Reason: fmt.Sprintf("must be running, committed, aborting, compensated or dead, not %.40q", f.Outcome)}
	}
	for _, v := range []struct{ field, value string }{{"name", f.Name}, {"traceId", f.TraceID}, {"requestId", f.RequestID}} {
		if strings.ToValidUTF8(v.value, "") != v.value || strings.ContainsRune(v.value, 0) {
			return &mesh.FieldError{Field: v.field, Reason: "is not valid UTF-8 or holds NUL"}
		}
	}
	return nil
}

// Get reads a saga with its steps; the error is [ErrNotFound] if there is none.
func (o Operator) Get(ctx context.Context, id string) (d Detail, err error) {
	o.Schema = cmp.Or(o.Schema, outbox.DefaultSchema)
	if err := errors.Join(o.Schema.Check(), checkID(id)); err != nil {
		return Detail{}, err
	}
	err = pgx.BeginTxFunc(ctx, o.DB, readcommitted.Snapshot, func(tx pgx.Tx) error {
		d, err = o.readDetail(ctx, tx, id)
		return err
	})
	return d, err
}

func (o Operator) readDetail(ctx context.Context, tx pgx.Tx, id string) (d Detail, err error) {
	rows, err := tx.Query(ctx, o.Schema.SQL("select "+sagaColumns+" from {{schema}}.saga h where h.id = $1::uuid"), id)
	if err != nil {
		return d, fmt.Errorf("saga: read a saga: %w", err)
	}
	if d.Saga, err = pgx.CollectExactlyOneRow(rows, scanSaga); errors.Is(err, pgx.ErrNoRows) {
		return d, fmt.Errorf("%w: saga %s", ErrNotFound, id)
	} else if err != nil {
		return d, fmt.Errorf("saga: read a saga: %w", err)
	}
	rows, err = tx.Query(ctx, o.Schema.SQL(`
		select seq, code, state, attempts, coalesce(error, ''), result is not null, created_at, updated_at
		from {{schema}}.saga_step where saga_id = $1::uuid order by seq`), id)
	if err != nil {
		return d, fmt.Errorf("saga: read its steps: %w", err)
	}
	if d.StepList, err = pgx.CollectRows(rows, pgx.RowToStructByPos[StepStatus]); err != nil {
		return d, fmt.Errorf("saga: read its steps: %w", err)
	}
	d.ReplayWarning, err = o.replayWarning(ctx, tx, &d.Saga)
	return d, err
}

// Died returns up to limit sagas that became dead at or after from, in the order in which they died.
func (o Operator) Died(ctx context.Context, from time.Time, limit int) ([]Saga, error) {
	o.Schema = cmp.Or(o.Schema, outbox.DefaultSchema)
	if err := o.Schema.Check(); err != nil {
		return nil, err
	}
	rows, err := o.db().Query(ctx, o.Schema.SQL("select "+sagaColumns+` from {{schema}}.saga h
		where h.outcome <> 'committed' and h.outcome = 'dead' and h.settled_at >= $1 order by h.settled_at, h.id limit $2`), from, limit)
	if err != nil {
		return nil, fmt.Errorf("saga: list dead sagas: %w", err)
	}
	died, err := pgx.CollectRows(rows, scanSaga)
	if err != nil {
		return nil, fmt.Errorf("saga: list dead sagas: %w", err)
	}
	return died, nil
}

// Summary counts unfinished sagas.
func (o Operator) Summary(ctx context.Context) (s Summary, err error) {
	o.Schema = cmp.Or(o.Schema, outbox.DefaultSchema)
	if err := o.Schema.Check(); err != nil {
		return s, err
	}
	const count = `(select count(*) from (select from {{schema}}.saga where outcome <> 'committed' and outcome = '%s' limit 100000) x)`
	sql := "select " + fmt.Sprintf(count, OutcomeRunning) + ", " + fmt.Sprintf(count, OutcomeAborting) + ", " + fmt.Sprintf(count, OutcomeDead)
	if err := o.db().QueryRow(ctx, o.Schema.SQL(sql)).Scan(&s.Running, &s.Aborting, &s.Dead); err != nil {
		return s, fmt.Errorf("saga: count: %w", err)
	}
	return s, nil
}

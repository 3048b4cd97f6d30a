package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/identity"
	"jetmesh/internal/pg/pooler"
)

// pollTimeout keeps one stalled connection from stopping all workers.
const pollTimeout = 5 * time.Second

// pollSagas also reports a moved database, which a worker must refuse if it is a copy.
const pollSagas = `
select coalesce((select min(due_at) from {{schema}}.saga where outcome in ('running', 'aborting')) <= now(), false)
	or exists (select from {{schema}}.meta where ` + identity.MovedSQL + `)`

// mayHaveWork is the only query of an idle relay. It returns true after an error, which the worker then meets and reports.
func (r *Relay) mayHaveWork(ctx context.Context) (due bool) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	err := pooler.WithoutPing(ctx, func(ctx context.Context) error {
		return r.log.db.QueryRow(ctx, r.cfg.Schema.SQL(pollSagas)).Scan(&due)
	})
	return due || err != nil
}

// A claim is a saga that a relay has leased for one compensation pass.
type claim struct {
	sagaRef
	name, traceID string
	age           time.Duration
	attempts      int // compensation passes so far, including this one
	exhausted     bool
	undoState     string // see [sagaHeader]
}

// claimSaga leases the saga that has been due longest. It claims one saga at a time, so that a crash costs a pass only
// for the sagas that were being compensated. It skips sagas whose business transaction is running, because that
// transaction locks the row. Claiming a running saga aborts it. The last column is true if the process died during the
// saga's final pass: the relay then tries only the steps that the final pass did not reach. It fails during a restore,
// which may have loaded a saga but not its steps.
const claimSaga = `
with c as (
	select h.id, h.attempts >= $3 as spent from {{schema}}.saga h
	where h.outcome in ('running', 'aborting') and h.due_at <= now() and (h.due_at <= now() - $4::interval or not exists (
		select from {{schema}}.saga_step s where s.saga_id = h.id and s.code <> all ($5::text[])
			and s.state in ('PENDING', 'EXECUTED', 'COMPENSATING', 'FAILED')
	)) and h.created_at > now() - $6::interval and {{schema}}.check_inbox()
	order by h.due_at limit 1 for update skip locked
)
update {{schema}}.saga h set outcome = 'aborting', epoch = epoch + 1, owner = $1, due_at = now() + $2::interval, updated_at = now(),
	attempts = least(attempts + 1, $3), cause = coalesce(cause, 'its process did not finish it')
from c where h.id = c.id
returning h.id::text, h.epoch, h.name, h.trace_id, coalesce(h.result::text, ''), now() - h.created_at, h.attempts, c.spent`

func (r *Relay) claim(ctx context.Context) (*claim, error) {
	const forever = 100 * 365 * 24 * time.Hour
	orphan := r.cfg.OrphanAfter
	if orphan < 0 {
		orphan = forever
	}
	fault("claim")
	var c claim
	err := r.log.db.QueryRow(ctx, r.cfg.Schema.SQL(claimSaga), r.cfg.Instance, r.cfg.Lease, MaxPasses, orphan, r.actions.acceptedCodes(), cmp.Or(r.maxAge, forever)).
		Scan(&c.ID, &c.Epoch, &c.name, &c.traceID, &c.undoState, &c.age, &c.attempts, &c.exhausted)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("saga: claim: %w", err)
	}
	fault("claimed")
	return &c, nil
}

package saga

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// A claim is a saga that a relay took over.
type claim struct {
	Ref
	name, traceID string
	attempts      int // this pass included
	spent         bool
}

// One saga is claimed at a time: a crash counts only against the sagas that the process was working on. A business transaction
// under way holds the row, and is skipped. The update is the decision, if there is none yet. A saga whose fifth pass was not
// survived is spent: only the steps which that pass did not reach are still tried.
const claimSaga = `
with c as (
	select h.id, h.attempts >= $3 as spent from {{schema}}.saga h
	where h.outcome in ('running', 'aborting') and h.due_at <= now() and (h.due_at <= now() - $4::interval or not exists (
		select from {{schema}}.saga_step s where s.saga_id = h.id and s.code <> all ($5::text[])
			and s.state in ('PENDING', 'EXECUTED', 'COMPENSATING', 'FAILED')
	))
	order by h.due_at limit 1 for update skip locked
)
update {{schema}}.saga h set outcome = 'aborting', epoch = epoch + 1, owner = $1, due_at = now() + $2::interval, updated_at = now(),
	attempts = least(attempts + 1, $3), cause = coalesce(cause, 'its process did not finish it')
from c where h.id = c.id
returning h.id::text, h.epoch, h.name, h.trace_id, h.attempts, c.spent`

func (r *Relay) claim(ctx context.Context) (*claim, error) {
	orphan := r.cfg.OrphanAfter
	if orphan < 0 {
		orphan = 100 * 365 * 24 * time.Hour
	}
	fault("claim")
	var c claim
	err := r.log.db.QueryRow(ctx, r.cfg.Schema.SQL(claimSaga), r.cfg.Instance, r.cfg.Lease, MaxPasses, orphan, r.actions.accepted()).
		Scan(&c.ID, &c.Epoch, &c.name, &c.traceID, &c.attempts, &c.spent)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("saga: claim: %w", err)
	}
	fault("claimed")
	return &c, nil
}

package operator

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
)

// An Attempt is a failed attempt in the delivery log; the successful attempt is stored in the row. An attempt without
// an ErrorCode is a late success: its handler was still running when an operator replayed, skipped or marked the event.
type Attempt struct {
	Generation   int
	Attempt      int
	Instance     string
	StartedAt    time.Time
	Duration     time.Duration
	ErrorCode    string
	ErrorMessage string
}

// Get reads an event and its logged attempts, oldest first: failures, late successes (see [Attempt]), and successes
// whose handler called [mesh.Delivery.Note]. It returns [store.ErrNotFound] if there is no event with that id.
func (s Schema) Get(ctx context.Context, db Querier, id string) (store.Row, []Attempt, error) {
	if err := s.Check(); err != nil {
		return store.Row{}, nil, err
	}
	if err := store.CheckUUID("id", id); err != nil {
		return store.Row{}, nil, err
	}
	db = WithOwnSettings(db)
	rows, err := store.QueryAll(ctx, db, store.ScanHexRow, s.SQL(`select `+store.HexColumns+` from {{schema}}.outbox o where o.id = $1`), id)
	if err != nil {
		return store.Row{}, nil, fmt.Errorf("outbox: read event %s: %w", id, store.Schema(s).ExplainMissing(err))
	}
	if len(rows) == 0 {
		return store.Row{}, nil, fmt.Errorf("%w: %s", store.ErrNotFound, id)
	}
	if rows[0].SharesPayload() {
		scan := func(row pgx.CollectableRow) (any, error) { return nil, rows[0].ScanSharedPayload(row.Scan) }
		if _, err := store.QueryAll(ctx, db, scan, s.SQL(store.SelectSharedPayload), id); err != nil {
			return store.Row{}, nil, fmt.Errorf("outbox: read the payload of event %s: %w", id, err)
		}
	}
	if err := s.markHeld(ctx, db, rows); err != nil {
		return store.Row{}, nil, fmt.Errorf("outbox: read event %s: %w", id, err)
	}
	attempts, err := store.QueryAll(ctx, db, scanAttempt, s.SQL(`
		select generation, attempt, instance, `+store.HexTimes("started_at")+`, duration_ms, error_code, error_message
		from {{schema}}.outbox_attempt where event_id = $1 order by generation, attempt`), id)
	if err != nil {
		return store.Row{}, nil, fmt.Errorf("outbox: read attempts of event %s: %w", id, err)
	}
	return rows[0], attempts, nil
}

func scanAttempt(row pgx.CollectableRow) (a Attempt, err error) {
	var ms float64
	err = store.WithHexTimes(row.Scan)(&a.Generation, &a.Attempt, &a.Instance, &a.StartedAt, &ms, &a.ErrorCode, &a.ErrorMessage)
	a.Duration = time.Duration(ms * float64(time.Millisecond))
	return a, err
}

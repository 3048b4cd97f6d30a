package operator

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/eventstate"
	"jetmesh/internal/outbox/store"
)

// waitsOf reads why rows wait. A row without a stored wait may be postponed according to table failure.
var waitsOf = `
select o.seq, coalesce(` + eventstate.WaitSQL + `, 'postponed'), ` + store.HexTimes("coalesce(f.first_failed_at, o.updated_at)") + `
from unnest($1::bigint[]) asked (seq), lateral (select * from {{schema}}.outbox o where o.seq = asked.seq offset 0) o
	left join {{schema}}.failure f on f.seq = o.seq
where ` + eventstate.WaitSQL + ` is not null or f.planned`

// Waits returns why rows wait for another run, by their seq. It leaves out the rows that do not say.
func (s Schema) Waits(ctx context.Context, db Querier, seqs []int64) (map[int64]eventstate.StoredWait, error) {
	if err := s.Check(); err != nil || len(seqs) == 0 {
		return nil, err
	}
	waits := map[int64]eventstate.StoredWait{}
	scan := func(row pgx.CollectableRow) (seq int64, err error) {
		var w eventstate.StoredWait
		var kind string
		err = store.WithHexTimes(row.Scan)(&seq, &kind, &w.Since)
		w.Kind = eventstate.Wait(kind)
		waits[seq] = w
		return seq, err
	}
	if _, err := store.QueryAll(ctx, WithOwnSettings(db), scan, s.SQL(waitsOf), seqs); err != nil {
		return nil, fmt.Errorf("outbox: read why events wait: %w", store.Schema(s).ExplainMissing(err))
	}
	return waits, nil
}

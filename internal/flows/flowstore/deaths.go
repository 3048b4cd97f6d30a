package flowstore

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
)

const deathsPerPage = 500

const selectDeaths = `
select died_at, ` + flowColumns + ` from {{schema}}.flow f
where state = 'dead' and (died_at, id) > ($1::timestamptz, $2::uuid)
order by died_at, f.id limit $3`

// Deaths calls do for each dead flow that died at or after from, which is rounded down to the second. It stops at the
// first error. The caller must first check [Store.Readable].
func (s Store) Deaths(ctx context.Context, from time.Time, do func(*flowstate.Flow) error) error {
	since, id := from.Truncate(time.Second), uuid.Nil.String()
	for {
		page, err := query(ctx, s, func(row pgx.CollectableRow) (flowstate.Flow, error) { return scanFlow(row, &since) },
			selectDeaths, since, id, deathsPerPage)
		for i := 0; err == nil && i < len(page); i++ {
			id = page[i].ID
			err = do(&page[i])
		}
		if err != nil || len(page) < deathsPerPage {
			return err
		}
	}
}

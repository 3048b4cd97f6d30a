package snapshot

import (
	"context"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/meshtype"
)

const (
	// MaxLostRows bounds the dead letters without rows in a snapshot.
	MaxLostRows = 50
	// maxRowLookups bounds the search for them. It can end early only among failed rows, which are reported anyway.
	maxRowLookups = 1000
)

const missingRowsSQL = `
select u.id::text from unnest($1::uuid[]) with ordinality as u (id, place)
where (select true from {{schema}}.outbox o where o.id = u.id) is null order by u.place limit $2`

// readLostRows reads the owners' dead letters whose rows this outbox has lost, as in a restore. Nothing else counts
// them, because an owner's failures are counted from the rows. It must run after both servers were read.
func (c *Cache) readLostRows(ctx context.Context, snap *Snapshot) error {
	ids := c.deps.Failures.DeadAtOwners(snap.OwnSources)
	ids = slices.DeleteFunc(ids[:min(len(ids), maxRowLookups)], func(id string) bool { return uuid.Validate(id) != nil })
	if len(ids) == 0 {
		snap.LostRows = nil
		return nil
	}
	var missing []string
	err := c.readTogether(ctx, snap, func(ctx context.Context, tx sharedTx, _ *Snapshot) error {
		rows, _ := tx.Query(ctx, c.deps.Schema.SQL(missingRowsSQL), ids, MaxLostRows) // CollectRows returns the error
		return storeOnSuccess(&missing)(pgx.CollectRows(rows, pgx.RowTo[string]))
	})
	if err != nil {
		return err
	}
	return runQueries(ctx, func(ctx context.Context) error {
		return storeOnSuccess(&snap.LostRows)(c.lettersOfOwners(ctx, missing))
	})
}

// lettersOfOwners returns each event's latest dead letter at its owner, without the payload.
func (c *Cache) lettersOfOwners(ctx context.Context, ids []string) (found []meshtype.DeadLetter, err error) {
	for _, id := range ids {
		letters, err := c.deps.Failures.DeadLettersOf(ctx, id)
		if err != nil {
			return nil, err
		}
		letters = slices.DeleteFunc(letters, func(d meshtype.DeadLetter) bool { return c.deps.Failures.IsQueue(d.Subscription) })
		if len(letters) > 0 {
			latest := letters[len(letters)-1]
			latest.Payload = nil
			found = append(found, latest)
		}
	}
	return found, nil
}

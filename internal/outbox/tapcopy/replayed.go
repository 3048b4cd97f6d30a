package tapcopy

import (
	"context"
	"slices"

	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// A Replay is a row that is about to be sent in a later generation.
type Replay struct {
	Consumer, ID string
	Seq          int64
}

// replayedRows has those of listedRows that a pass has left behind: the ids $3, and the rows below their type's place.
// It goes by created_at, since each sending changes published_at. $4 is how far the database's clock is behind, and $5
// is the retention, after which a copy may be purged. Both are seconds.
const replayedRows = `(
	select * from ` + listedRows + ` where o.created_at >= now() - $5::float8 * interval '1 s' and exists (
		select from {{schema}}.tap t where t.consumer = $1::text and t.event_type in (o.event_type, '` + mesh.AnyType + `')
			and (o.id = any($3::uuid[]) or o.seq <= t.place)
			and (o.published_at is null or o.created_at >= t.start_at - $4::float8 * interval '1 s'))
	order by o.seq) o`

// CopyReplayed makes the copies that a pass has left out because their rows were skipped. Rows that a pass has yet to
// reach are left to it, so that they keep their order. Call it before the rows are sent, so that a crash repeats it.
func (c *Copier) CopyReplayed(ctx context.Context, rows []Replay) error {
	if len(rows) == 0 {
		return nil
	}
	c.working.Lock()
	defer c.working.Unlock()
	batch := c.begin()
	for _, t := range c.all {
		var ids, passed []string
		for _, row := range rows {
			if row.Consumer != t.Source {
				continue
			}
			ids = append(ids, row.ID)
			if t.hasPassed(row.Seq) {
				passed = append(passed, row.ID)
			}
		}
		if len(ids) > 0 {
			behind := max(c.session.ClockBehind(), 0).Seconds()
			batch.Queue(c.Schema.SQL(insertCopies(replayedRows)), t.consumer, store.UUIDs(ids), store.UUIDs(passed), behind, c.Retention.Seconds())
		}
	}
	if err := c.commit(ctx, batch); err != nil {
		c.session.Note("copy for taps", err)
		return err
	}
	c.session.Copied()
	return nil
}

// hasPassed reports whether no pass will look at a seq again.
func (t *tap) hasPassed(seq int64) bool {
	has := func(r Range) bool { return r.First <= seq && seq <= r.Last }
	return seq <= t.head && !slices.ContainsFunc(t.todo, has) && !slices.ContainsFunc(t.open, has)
}

package tapcopy

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/engine"
	"jetmesh/internal/outbox/store"
)

// A removal says which of a consumer's rows must be skipped.
type removal struct {
	at      time.Time // the tap's RemovedAt
	until   time.Time // later rows belong to a new owner
	pending bool
	skipped bool // rows were skipped, and their messages may remain
	// ofRouter says that no operator has asked for it. An endpoint may be new, or lost with NATS's data. So the copies
	// are deleted, and made again if the router returns.
	ofRouter bool
}

// selectUnsettled reads the tracked rows and the recent ones, each through its index.
const selectUnsettled = `
select id::text from (
	select o.* from unnest(array['pending', 'dispatching', 'failed', 'held', 'replay', 'retry', 'republish', 'redeliver']) s (state), lateral (
		select id, status, created_at from {{schema}}.outbox o
		where o.tracked_status = s.state and (o.consumer, o.seq) > ($1::text, 0) and o.consumer <= $1::text offset 0) o
	union all
	select id, status, created_at from {{schema}}.outbox o
	where (o.consumer, o.seq) >= ($1::text, (select relay_low from {{schema}}.meta)) and o.consumer <= $1::text and o.tracked_status is null
) o where status in ('pending', 'dispatching', 'failed') and created_at <= $2 limit 1000`

// skipRemoved skips some of the copies that removed taps have left. Nobody would handle them.
func (c *Copier) skipRemoved(ctx context.Context) error {
	for consumer, r := range c.removed {
		if !r.pending {
			continue
		}
		until := r.until.Add(-c.session.ClockBehind())
		if r.ofRouter {
			deleted, err := c.deleteUnsettled(ctx, consumer, until)
			if err != nil {
				return fmt.Errorf("delete the events of %s, which was removed: %w", consumer, err)
			}
			if deleted > 0 {
				continue
			}
		}
		ids, err := store.QueryAll(ctx, c.DB.ByIndex(), pgx.RowTo[string], c.Schema.SQL(selectUnsettled), consumer, until)
		if err == nil && len(ids) > 0 {
			err = c.session.Skip(ctx, ids, "its subscriber was removed")
		}
		if err == nil && len(ids) == 0 && r.skipped {
			err = engine.Of(c.Mesh).Registry.PurgeRemovedTap(ctx, consumer)
		}
		if err != nil {
			return fmt.Errorf("skip the events of %s, which was removed: %w", consumer, err)
		}
		r.pending = len(ids) > 0
		r.skipped = r.pending
		c.removed[consumer] = r
	}
	return nil
}

// deleteNewestUnsettled begins at the end, so that copies which are made again follow those that are left.
const deleteNewestUnsettled = `
delete from {{schema}}.outbox where seq = any(array(
	select seq from {{schema}}.outbox o where (o.consumer, o.seq) > ($1::text, 0) and o.consumer <= $1::text and created_at <= $2
		and status in ('pending', 'dispatching', 'failed') and generation = 0 and retry_count = 0
	order by o.consumer desc, o.seq desc limit 5000))`

func (c *Copier) deleteUnsettled(ctx context.Context, consumer string, until time.Time) (deleted int64, err error) {
	batch := c.begin()
	batch.Queue(c.Schema.SQL(deleteNewestUnsettled), consumer, until).Exec(func(tag pgconn.CommandTag) error {
		deleted = tag.RowsAffected()
		return nil
	})
	err = c.commit(ctx, batch)
	return deleted, err
}

package relay

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
)

// Only its failure record stops the message of a skipped event. A restored NATS may have the message but not the
// record, so each session stores such records again from the rows. Handlers do not wait for that.

// selectSkipped finds a consumer's skipped rows whose message lies above the ack floor $3. A row that was skipped as a
// duplicate is in generation 0, and has no message.
const selectSkipped = `
select seq, id::text from {{schema}}.outbox
where tracked_status = 'skipped' and consumer = $1 and seq > $2 and stream_seq > $3 and generation > 0 order by seq limit $4`

// restoreSkips stores the missing records of the skipped events that an owner has yet to ack.
func (s *decisionSweeper) restoreSkips(ctx context.Context) error {
	owners := s.routes.list()
	for _, owner := range owners {
		if owner.Lag() == 0 {
			continue
		}
		for _, consumer := range owner.Consumers {
			if err := s.restoreSkipsOf(ctx, consumer, owner.AckFloor); err != nil {
				return fmt.Errorf("restore the skips of %s: %w", consumer, err)
			}
		}
	}
	return nil
}

func (s *decisionSweeper) restoreSkipsOf(ctx context.Context, consumer string, ackFloor uint64) error {
	var last int64
	scan := func(row pgx.CollectableRow) (id string, err error) {
		err = row.Scan(&last, &id)
		return id, err
	}
	for {
		ids, err := store.QueryAll(ctx, s.db.ByIndex(), scan, s.cfg.Schema.SQL(selectSkipped), consumer, last, int64(ackFloor), store.MaxDecisionBatch)
		if err != nil || len(ids) == 0 {
			return err
		}
		if err := s.host.RecordSkips(ctx, ids); err != nil {
			return err
		}
	}
}

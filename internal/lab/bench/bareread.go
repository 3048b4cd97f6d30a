package bench

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"jetmesh/mesh"
)

// readAll publishes all rows that the outbox has, then returns.
func (r *BareRelay) readAll(ctx context.Context, publish publishRows) error {
	for last := int64(0); ; {
		seqs, messages, err := r.read(ctx, last)
		if err != nil || len(seqs) == 0 {
			return err
		}
		if err := publish(ctx, seqs, messages); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		last = seqs[len(seqs)-1]
	}
}

// listen makes writers notify the reading connection. Like the relay, it forces a generic plan for the read.
func (r *BareRelay) listen(ctx context.Context) error {
	_, err := r.reader.Exec(ctx, `set plan_cache_mode = force_generic_plan; set enable_seqscan = off; set enable_bitmapscan = off; set jit = off;
		listen `+pgx.Identifier{string(r.schema) + "_outbox"}.Sanitize()+`; update `+r.table("meta")+` set relay_asleep = true`)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	return nil
}

// readNotified reads new rows after each notification. It allows for commits out of seq order, but not for rollbacks.
func (r *BareRelay) readNotified(ctx context.Context, publish publishRows) error {
	var complete int64        // all rows up to this seq are published
	ahead := map[int64]bool{} // published rows above complete
	for {
		if _, err := r.reader.WaitForNotification(ctx); err != nil {
			return fmt.Errorf("wait for a notification: %w", err)
		}
		seqs, messages, err := r.read(ctx, complete)
		if err != nil {
			return err
		}
		for i, seq := range seqs {
			if ahead[seq] {
				continue
			}
			if err := publish(ctx, seqs[i:i+1], messages[i:i+1]); err != nil {
				return fmt.Errorf("publish: %w", err)
			}
			ahead[seq] = true
		}
		for ; ahead[complete+1]; complete++ {
			delete(ahead, complete+1)
		}
	}
}

const bareRows = `select seq, id::text, consumer, event_type, aggregate_type, aggregate_id, coalesce(idempotency_key, ''), payload, content_type, trace_id, created_at
	from {{schema}}.outbox where seq > $1 order by seq limit $2`

// read returns the messages of the rows after last. The next read reuses both slices.
func (r *BareRelay) read(ctx context.Context, last int64) ([]int64, []*nats.Msg, error) {
	rows, err := r.reader.Query(ctx, r.query, last, bareReadSize)
	if err != nil {
		return nil, nil, fmt.Errorf("read rows: %w", err)
	}
	defer rows.Close()
	seqs, messages := r.seqs[:0], r.messages[:0]
	for rows.Next() {
		e := mesh.Event{Source: r.source}
		if err := rows.Scan(&last, &e.ID, &e.Consumer, &e.Type, &e.AggregateType, &e.AggregateID, &e.IdempotencyKey, &e.Payload, &e.ContentType, &e.TraceID, &e.Time); err != nil {
			return nil, nil, fmt.Errorf("read rows: %w", err)
		}
		e.Sequence = last
		seqs = append(seqs, last)
		messages = append(messages, e.Message(r.names.EventSubject(e.Consumer, e.Type), e.MsgID()))
	}
	if err := rows.Err(); err != nil {
		return nil, nil, fmt.Errorf("read rows: %w", err)
	}
	return seqs, messages, nil
}

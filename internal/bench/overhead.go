package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
)

// writeOverhead compares Client.Write with a plain insert into the outbox table, in transactions that also insert a
// business row. The two variants alternate in short turns, because the disk's speed drifts.
func (b *bench) writeOverhead(ctx context.Context, _ *phase) error {
	const rounds = 15
	if _, err := b.pool.Exec(ctx, b.schemaSQL(`create table {{schema}}.orders (id bigint generated always as identity primary key, name text not null)`)); err != nil {
		return fmt.Errorf("create the business table: %w", err)
	}
	if err := b.warmPool(ctx); err != nil {
		return err
	}
	order := b.schemaSQL(`insert into {{schema}}.orders (name) values ($1)`)
	insert := b.schemaSQL(`insert into {{schema}}.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id)
		values ($1, $2, $3, $4, $5, $6, $7, 'application/json', $8)`)
	const plain, write = 0, 1
	variants := [...]func(pgx.Tx, mesh.Event) error{
		plain: func(tx pgx.Tx, e mesh.Event) error {
			if err := b.complete(&e); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, insert, e.ID, e.Consumer, e.Type, e.AggregateType, e.AggregateID, e.IdempotencyKey, e.Payload, e.TraceID)
			return err
		},
		write: func(tx pgx.Tx, e mesh.Event) error {
			_, err := b.writer().Write(ctx, tx, e)
			return err
		},
	}
	var plains, writes, overheads []float64
	for round := range 1 + rounds {
		var rates [len(variants)]float64
		for turn := range variants {
			v := (round + turn) % len(variants)
			key, end := fmt.Sprintf("write-%02d-%d", round, turn), time.Now().Add(b.Duration/(2*rounds))
			var err error
			rates[v], err = commitWhile(func(i int) bool { return i < insertConnections || time.Now().Before(end) }, func(i int) error {
				return pgx.BeginFunc(ctx, b.service.pool, func(tx pgx.Tx) error {
					e := b.event(key, i)
					if _, err := tx.Exec(ctx, order, e.AggregateID); err != nil {
						return err
					}
					return variants[v](tx, e)
				})
			})
			if err != nil {
				return err
			}
		}
		if round > 0 { // round 0 only prepares the statements
			plains = append(plains, rates[plain])
			writes = append(writes, rates[write])
			overheads = append(overheads, rates[plain]/rates[write])
		}
	}
	r := &b.result
	r.PlainInsert = round(median(plains), 0)
	r.Write = round(median(writes), 0)
	r.WriteCost = round(median(overheads), 3)
	b.logf("write_per_s %.0f, plain_insert_per_s %.0f", r.Write, r.PlainInsert)
	return nil
}

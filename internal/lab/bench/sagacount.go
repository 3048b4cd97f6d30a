package bench

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// countedSagas is how many sagas of each variant run, one at a time, to count round trips and commits.
const countedSagas = 20

// countSagas counts round trips and commits of a saga.
func (b *bench) countSagas(ctx context.Context, r *Saga) error {
	cfg := b.pool.Config()
	trips := new(tripCounter)
	cfg.ConnConfig.Tracer = trips
	cfg.MaxConns = 1
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return fmt.Errorf("connect to Postgres: %w", err)
	}
	defer pool.Close()
	variants, err := b.sagaVariants(ctx, pool)
	if err != nil {
		return err
	}
	found := map[string][2]*float64{"durable": {&r.DurableTrips, &r.DurableWrites}, "memory": {&r.MemoryTrips, &r.MemoryWrites},
		"commits": {new(float64), new(float64)}, "business": {&r.BusinessTrips, new(float64)}}
	for _, variant := range variants {
		if err := variant.do(ctx, -1); err != nil { // prepares the statements
			return err
		}
		*trips = tripCounter{}
		for n := range countedSagas {
			if err := variant.do(ctx, n); err != nil {
				return err
			}
		}
		*found[variant.name][0], *found[variant.name][1] = round(float64(trips.all)/countedSagas, 1), round(float64(trips.commits)/countedSagas, 1)
		b.logf("%s: %d round trips and %d commits in %d", variant.name, trips.all, trips.commits, countedSagas)
	}
	return nil
}

// tripCounter is a pgx tracer that counts one connection's round trips and commits. It assumes prepared statements,
// which take one round trip each.
type tripCounter struct {
	all, commits int
	changes      bool // the current batch has modified rows
}

func (c *tripCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	c.all++
	return ctx
}

// TraceQueryEnd counts a commit if a statement other than a select leaves the connection outside a transaction.
func (c *tripCounter) TraceQueryEnd(_ context.Context, conn *pgx.Conn, data pgx.TraceQueryEndData) {
	if conn.PgConn().TxStatus() == 'I' && !data.CommandTag.Select() {
		c.commits++
	}
}

// TraceBatchStart counts a batch as one round trip.
func (c *tripCounter) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	c.all++
	c.changes = false
	return ctx
}

func (c *tripCounter) TraceBatchQuery(_ context.Context, _ *pgx.Conn, data pgx.TraceBatchQueryData) {
	tag := data.CommandTag
	c.changes = c.changes || tag.Insert() || tag.Update() || tag.Delete()
}

func (c *tripCounter) TraceBatchEnd(_ context.Context, conn *pgx.Conn, _ pgx.TraceBatchEndData) {
	if conn.PgConn().TxStatus() == 'I' && c.changes {
		c.commits++
	}
}

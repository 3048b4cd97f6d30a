package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/bench/delay"
	"jetmesh/internal/obs/measure"
)

// service is how writers, relays and handlers reach the servers: through delaying proxies if the run has a RoundTrip.
// Filling, watching and the raw loops always use the direct connections.
type service struct {
	databaseURL, natsURL string
	pool                 *pgxpool.Pool
}

func (b *bench) connectService(ctx context.Context) error {
	b.service = service{b.databaseURL, b.nats.URL(), b.pool}
	if b.RoundTrip == 0 {
		return nil
	}
	toPostgres, databaseURL, err := delay.Postgres(b.databaseURL, b.RoundTrip)
	if err != nil {
		return err
	}
	b.closeAtEnd(toPostgres.Close)
	toNATS, natsURL, err := delay.NATS(b.nats.URL(), b.RoundTrip)
	if err != nil {
		return err
	}
	b.closeAtEnd(toNATS.Close)
	pool, err := b.openPool(ctx, databaseURL)
	if err != nil {
		return err
	}
	b.service = service{databaseURL, natsURL, pool}

	pings := make([]float64, 9)
	for i := range pings {
		began := time.Now()
		if err := pool.Ping(ctx); err != nil {
			return fmt.Errorf("reach Postgres through the delaying proxy: %w", err)
		}
		pings[i] = measure.Milliseconds(time.Since(began))
	}
	b.result.RoundTrip = round(median(pings), 2)
	b.logf("both servers are %s away: a ping takes %.2f ms", b.RoundTrip, b.result.RoundTrip)
	return nil
}

func (b *bench) closeAtEnd(fn func()) {
	b.closers = append(b.closers, func() error { fn(); return nil })
}

package ownpool

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/slowlock"
)

// MaxIdleTime returns to Postgres the connections that were needed only at a start or in a burst.
const MaxIdleTime = time.Minute

type shared struct {
	pool  *pgxpool.Pool
	users int
}

var (
	mu   slowlock.Mutex
	open = map[*pgxpool.Pool]*shared{} // keyed by the application's pool
)

// Open returns the own pool beside an application's pool. The last release closes it.
func Open(app *pgxpool.Pool) (own *pgxpool.Pool, release func(), err error) {
	return OpenAtMost(app, math.MaxInt32)
}

// OpenAtMost is like [Open]. If it has to open the pool, it lowers the limit to conns.
func OpenAtMost(app *pgxpool.Pool, conns int32) (own *pgxpool.Pool, release func(), err error) {
	mu.Lock()
	defer mu.Unlock()
	if open[app] == nil {
		cfg := app.Config()
		cfg.MaxConnIdleTime = min(cfg.MaxConnIdleTime, MaxIdleTime)
		pool, err := pooler.Copy(context.Background(), cfg, min(cfg.MaxConns, conns))
		if err != nil {
			return nil, nil, fmt.Errorf("open a second pool: %w", err)
		}
		open[app] = &shared{pool: pool}
	}
	own, release = use(app)
	return own, release, nil
}

// Declare says that no application uses the pool, so that Open returns the pool itself until release. Call it before
// Open. The caller still closes the pool.
func Declare(pool *pgxpool.Pool) (release func()) {
	mu.Lock()
	defer mu.Unlock()
	open[pool] = &shared{pool: pool}
	_, release = use(pool)
	return release
}

// Borrow returns the own pool if it is open, and otherwise the application's pool.
func Borrow(app *pgxpool.Pool) (pool *pgxpool.Pool, release func()) {
	mu.Lock()
	defer mu.Unlock()
	if open[app] == nil {
		return app, func() {}
	}
	return use(app)
}

// use counts a user of the own pool. The caller holds mu.
func use(app *pgxpool.Pool) (own *pgxpool.Pool, release func()) {
	s := open[app]
	s.users++
	return s.pool, func() {
		mu.Lock()
		s.users--
		last := s.users == 0
		if last {
			delete(open, app)
		}
		mu.Unlock()
		if last && s.pool != app {
			s.pool.Close()
		}
	}
}

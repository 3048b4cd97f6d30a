package inbox

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/pooler"
)

// Knock implements [sibling.Database].
func (db *DB[Tx]) Knock(ctx context.Context) error {
	err := db.knock(ctx)
	if anydriver.SQLState(err) != "" { // even a refusal is an answer, and the pool's connections may still work
		return nil
	}
	return err
}

func (db *DB[Tx]) knock(ctx context.Context) error {
	pool, _ := db.Capacity()
	if p, ok := pool.(*pgxpool.Pool); ok {
		return pooler.Knock(ctx, p.Config())
	}
	p, ok := db.Pool.(*sql.DB)
	if !ok {
		return nil
	}
	// database/sql opens no connection outside its pool.
	before := p.Stats()
	if before.MaxOpenConnections > 0 && before.InUse >= before.MaxOpenConnections {
		return nil
	}
	return p.PingContext(ctx)
}

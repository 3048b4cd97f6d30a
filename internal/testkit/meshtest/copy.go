package meshtest

import (
	"context"
	"errors"
	"net/url"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Copy copies the database and returns an Env for the copy, on the same NATS server. This simulates pg_upgrade, a
// restored dump or logical replication. Stop everything that uses the original database first.
func (e *Env) Copy() *Env {
	e.tb.Helper()
	cfg := e.Pool.Config()
	original := cfg.ConnConfig.Database
	name := original + "_copy"
	admin := cfg.ConnConfig.Copy()
	admin.Database = "postgres"
	do := func(ctx context.Context, sql string) error {
		conn, err := pgx.ConnectConfig(ctx, admin)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		_, err = conn.Exec(ctx, sql)
		return err
	}
	e.Pool.Reset()
	Await(e.tb, "the database to be copied", func() bool {
		err := do(e.Context(), `create database `+pgx.Identifier{name}.Sanitize()+` template `+pgx.Identifier{original}.Sanitize())
		if used := (*pgconn.PgError)(nil); errors.As(err, &used) && used.Code == pgerrcode.ObjectInUse { // a connection is still closing
			return false
		}
		if err != nil {
			e.tb.Fatal(err)
		}
		return true
	})
	e.tb.Cleanup(func() {
		if err := do(context.Background(), `drop database `+pgx.Identifier{name}.Sanitize()+` with (force)`); err != nil {
			e.tb.Error(err)
		}
	})
	u, err := url.Parse(cfg.ConnString())
	if err != nil {
		e.tb.Fatal(err)
	}
	u.Path = "/" + name
	cfg, err = pgxpool.ParseConfig(u.String())
	if err != nil {
		e.tb.Fatal(err)
	}
	cfg.MaxConns = e.Pool.Config().MaxConns
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		e.tb.Fatal(err)
	}
	e.tb.Cleanup(pool.Close)
	c := *e
	c.Pool = pool
	return &c
}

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

// SwitchToCopy makes the database look like a logical copy of itself, as after a blue/green upgrade. Its connections
// stay open, as they do behind a proxy.
func (e *Env) SwitchToCopy() {
	e.tb.Helper()
	e.setHome("green/5", "")
}

// FromImage makes the database look as if it was migrated on a server whose image other servers share. All such
// databases have one home, and each has its own source id.
func (e *Env) FromImage() {
	e.tb.Helper()
	e.setHome("image/5", `update mesh.meta set home = 'image/5', source_id = gen_random_uuid()`)
}

func (e *Env) setHome(home, then string) {
	e.tb.Helper()
	_, err := e.Pool.Exec(e.Context(), `create or replace function mesh.home() returns text language sql stable as $$ select '`+home+`' $$; `+then)
	if err != nil {
		e.tb.Fatal(err)
	}
}

//go:build full

package outbox_test

import (
	"context"
	"database/sql"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A way is one of those in which an application may write. What Write promises holds for each.
type way struct {
	t          *testing.T
	pool       *pgxpool.Pool // to look at what was written
	statements *atomic.Int64 // sent so far; nil where the driver does not tell
	beginTx    func(ctx context.Context, repeatable bool) (writer, error)
}

// A writer is a transaction.
type writer interface {
	Write(ctx context.Context, s outbox.Schema, events ...mesh.Event) ([]outbox.Written, error)
	Exec(ctx context.Context, sql string) error
	Commit() error
	Rollback() error
}

// eachWay runs a test with each, in parallel, with a database of its own.
func eachWay(t *testing.T, test func(t *testing.T, w *way)) {
	t.Helper()
	t.Parallel()
	for name, open := range map[string]func(t *testing.T, cfg *pgxpool.Config) *way{
		"pgx":                                  openPgx,
		"database/sql, pgx":                    openStdlib(pgx.QueryExecModeCacheStatement),
		"database/sql, pgx by simple protocol": openStdlib(pgx.QueryExecModeSimpleProtocol),
		"database/sql, pq":                     openPq,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg, err := pgxpool.ParseConfig(pgtest.URL(t, meshtest.Migrate))
			if err != nil {
				t.Fatal(err)
			}
			w := open(t, cfg)
			w.t = t
			if w.pool, err = pgxpool.New(t.Context(), cfg.ConnString()); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(w.pool.Close)
			test(t, w)
		})
	}
}

func (w *way) begin() writer { return w.beginAs(false) }

func (w *way) beginAs(repeatable bool) writer {
	w.t.Helper()
	tx, err := w.beginTx(w.t.Context(), repeatable)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { tx.Rollback() })
	return tx
}

// write commits events in one transaction.
func (w *way) write(events ...mesh.Event) []outbox.Written {
	w.t.Helper()
	tx := w.begin()
	written, err := tx.Write(w.t.Context(), outbox.DefaultSchema, events...)
	if err == nil {
		err = tx.Commit()
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return written
}

type counter struct{ n atomic.Int64 }

func (c *counter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	c.n.Add(1)
	return ctx
}
func (c *counter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func openPgx(t *testing.T, cfg *pgxpool.Config) *way {
	c := &counter{}
	cfg.ConnConfig.Tracer = c
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return &way{statements: &c.n, beginTx: func(ctx context.Context, repeatable bool) (writer, error) {
		var options pgx.TxOptions
		if repeatable {
			options.IsoLevel = pgx.RepeatableRead
		}
		tx, err := pool.BeginTx(ctx, options)
		return pgxWriter{tx}, err
	}}
}

type pgxWriter struct{ tx pgx.Tx }

func (w pgxWriter) Write(ctx context.Context, s outbox.Schema, events ...mesh.Event) ([]outbox.Written, error) {
	return outbox.New(nil).WithSchema(s).Write(ctx, w.tx, events...)
}

func (w pgxWriter) Exec(ctx context.Context, sql string) error {
	_, err := w.tx.Exec(ctx, sql)
	return err
}

func (w pgxWriter) Commit() error   { return w.tx.Commit(context.Background()) }
func (w pgxWriter) Rollback() error { return w.tx.Rollback(context.Background()) }

func openStdlib(mode pgx.QueryExecMode) func(*testing.T, *pgxpool.Config) *way {
	return func(t *testing.T, cfg *pgxpool.Config) *way {
		c := &counter{}
		cfg.ConnConfig.Tracer = c
		cfg.ConnConfig.DefaultQueryExecMode = mode
		w := sqlWay(t, stdlib.OpenDB(*cfg.ConnConfig))
		w.statements = &c.n
		return w
	}
}

func openPq(t *testing.T, cfg *pgxpool.Config) *way {
	db, err := sql.Open("postgres", cfg.ConnString())
	if err != nil {
		t.Fatal(err)
	}
	return sqlWay(t, db)
}

func sqlWay(t *testing.T, db *sql.DB) *way {
	t.Cleanup(func() { db.Close() })
	return &way{beginTx: func(ctx context.Context, repeatable bool) (writer, error) {
		var options sql.TxOptions
		if repeatable {
			options.Isolation = sql.LevelRepeatableRead
		}
		tx, err := db.BeginTx(context.WithoutCancel(ctx), &options)
		return sqlWriter{tx}, err
	}}
}

type sqlWriter struct{ *sql.Tx }

func (w sqlWriter) Write(ctx context.Context, s outbox.Schema, events ...mesh.Event) ([]outbox.Written, error) {
	return outbox.NewSQL(nil).WithSchema(s).Write(ctx, w.Tx, events...)
}

func (w sqlWriter) Exec(ctx context.Context, sql string) error {
	_, err := w.ExecContext(ctx, sql)
	return err
}

//go:build full

package lazytx

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/pgtest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func withTable(t *testing.T) *pgxpool.Pool {
	pool := pgtest.Pool(t, nil)
	must(pool.Exec(t.Context(), `create table t (n int check (n > 0) unique deferrable initially deferred)`))
	return pool
}

// takeRows empties the table.
func takeRows(t *testing.T, pool *pgxpool.Pool) []int {
	return must(pgx.CollectRows(must(pool.Query(t.Context(), `with d as (delete from t returning n) select n from d order by n`)), pgx.RowTo[int]))
}

func show(values ...any) string {
	for i, v := range values {
		if err, ok := v.(error); ok {
			if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
				values[i] = fmt.Sprint(err, " at ", pg.Position)
			}
		}
	}
	return fmt.Sprintln(values...)
}

// openings are ways to start using a transaction. Each returns all that it saw.
func openings(ctx context.Context) map[string]func(tx pgx.Tx) string {
	const insert = `insert into t values ($1) returning n`
	ended, cancel := context.WithCancel(ctx)
	cancel()
	batch := func(sql string) func(pgx.Tx) string {
		return func(tx pgx.Tx) string {
			var n int
			b := new(pgx.Batch)
			b.Queue(insert, 1).QueryRow(func(row pgx.Row) error { return row.Scan(&n) })
			b.Queue(sql)
			err := tx.SendBatch(ctx, b).Close()
			return fmt.Sprint(n, err)
		}
	}
	largeObject := func(tx pgx.Tx) string {
		objects := tx.LargeObjects()
		return show(must(objects.Open(ctx, must(objects.Create(ctx, 0)), pgx.LargeObjectModeWrite)).Write([]byte("x")))
	}
	all := map[string]func(pgx.Tx) string{
		"Conn": func(tx pgx.Tx) string { return show(tx.Conn().Exec(ctx, insert, 1)) },
		"CopyFrom": func(tx pgx.Tx) string {
			return show(tx.CopyFrom(ctx, pgx.Identifier{"t"}, []string{"n"}, pgx.CopyFromRows([][]any{{1}})))
		},
		"Prepare":            func(tx pgx.Tx) string { return show(tx.Exec(ctx, must(tx.Prepare(ctx, "p", insert)).Name, 1)) },
		"batch":              batch(`insert into t values (2)`),
		"failing batch":      batch(`select from missing`),
		"large object":       largeObject,
		"later large object": func(tx pgx.Tx) string { return show(tx.Exec(ctx, insert, 1)) + largeObject(tx) },
		"ended context": func(tx pgx.Tx) string {
			_, err := tx.Exec(ended, insert, 1)
			return show(errors.Is(err, context.Canceled))
		},
		"own commit": func(tx pgx.Tx) string { return show(tx.Commit(ctx)) },
		"isolation": func(tx pgx.Tx) (level string) {
			must(tx.Exec(ctx, `set transaction isolation level serializable`))
			err := tx.QueryRow(ctx, `show transaction_isolation`).Scan(&level)
			return show(level, err)
		},
		"savepoints": func(tx pgx.Tx) string {
			outer := must(tx.Begin(ctx))
			must(outer.Exec(ctx, insert, 1))
			inner := must(outer.Begin(ctx))
			return show(inner.Exec(ctx, insert, 0)) + show(inner.Rollback(ctx), outer.Commit(ctx), outer.Rollback(ctx)) + show(inner.Exec(ctx, insert, 2))
		},
		"failed scan without Close": func(tx pgx.Tx) string {
			rows := must(tx.Query(ctx, insert, 1))
			return show(rows.Next(), rows.Scan(), rows.Err())
		},
		"open rows": func(tx pgx.Tx) string { return show(must(tx.Query(ctx, insert, 1)).Next()) },
	}
	for name, statement := range map[string][]any{
		"insert":               {insert, 1},
		"no arguments":         {`insert into t values (1) -- comment`},
		"two statements":       {`insert into t values (1); delete from t`},
		"two with an argument": {`insert into t values ($1); delete from t`, 1},
		"no rows":              {`select n from t where n = $1`, 1},
		"violation":            {insert, 0},
		"violation at commit":  {insert, 99},
		"error after a row":    {`select 1 / (n - $1) from generate_series(1, 3) n`, 2},
		"syntax error":         {`insert t`},
		"missing table":        {`select n from missing where n = $1`, 1},
		"missing column":       {`select missing from t`},
		"bad argument":         {insert, struct{}{}},
		"named argument":       {`insert into t values (@n) returning n`, pgx.NamedArgs{"n": 1}},
		"own mode":             {insert, pgx.QueryExecModeSimpleProtocol, 1},
		"prepared name":        {"add one"},
		"empty":                {""},
	} {
		sql, args := statement[0].(string), statement[1:]
		all["Exec, "+name] = func(tx pgx.Tx) string { return show(tx.Exec(ctx, sql, args...)) }
		all["QueryRow, "+name] = func(tx pgx.Tx) string {
			var n int
			err := tx.QueryRow(ctx, sql, args...).Scan(&n)
			return show(n, err)
		}
		all["Query, "+name] = func(tx pgx.Tx) string {
			rows, err := tx.Query(ctx, sql, args...)
			return show(err) + show(pgx.CollectRows(rows, pgx.RowTo[int])) + show(rows.CommandTag())
		}
	}
	return all
}

// Each opening runs in a transaction of pgx and in a Tx. The caller ignores all errors and goes on.
func TestTxBehavesLikeATransactionOfPgx(t *testing.T) {
	t.Parallel()
	ctx, direct := t.Context(), withTable(t)
	for mode := pgx.QueryExecModeCacheStatement; mode <= pgx.QueryExecModeSimpleProtocol; mode++ {
		cfg := direct.Config()
		cfg.MaxConns = 1
		cfg.ConnConfig.DefaultQueryExecMode = mode
		cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Prepare(ctx, "add one", `insert into t values (1) returning n`)
			return err
		}
		pool := must(pgxpool.NewWithConfig(ctx, cfg))
		for name, open := range openings(ctx) {
			run := func(tx pgx.Tx) string {
				seen := open(tx) + show(tx.Exec(ctx, `insert into t values (99)`))
				seen += show("visible:", takeRows(t, direct)) + show(tx.Commit(ctx), tx.Rollback(ctx), takeRows(t, direct))
				objects := tx.LargeObjects()
				return seen + show(tx.Exec(ctx, `select 1`)) + show(objects.Create(ctx, 0))
			}
			tx := must(OnPool(ctx, pool))
			tx.AfterCommit(`select 1`)
			if got, want := run(tx), run(must(pool.Begin(ctx))); got != want {
				t.Errorf("%v, %s:\n%s\nwant:\n%s", mode, name, got, want)
			}
		}
		pool.Close()
	}
}

func TestOnlyTheTagOfCommitDecides(t *testing.T) {
	t.Parallel()
	ctx, pool := t.Context(), withTable(t)
	const kill = `select pg_terminate_backend(pg_backend_pid())`
	for _, c := range []struct {
		body, after string
		want        []int // empty: Commit fails
	}{
		{`insert into t values (1)`, `insert into t values (2)`, []int{1, 2}},
		{`insert into t values (1)`, `insert into t values (0)`, []int{1}},
		{`insert into t values (1)`, kill, []int{1}},
		{`insert into t values (0)`, `insert into t values (2)`, nil},
		{`insert into t values (1), (1)`, `insert into t values (2)`, nil},
		{`insert into t values (1); ` + kill, `insert into t values (2)`, nil},
	} {
		tx := must(OnPool(ctx, pool))
		_, _ = tx.Exec(ctx, c.body)
		tx.AfterCommit(c.after)
		err := tx.Commit(ctx)
		if got := takeRows(t, pool); !slices.Equal(got, c.want) || (err == nil) != (c.want != nil) {
			t.Errorf("%+v: got rows %v and error %v, want rows %v, and an error only if there are none", c, got, err, c.want)
		}
	}
}

func TestConnRunsNothingIfBeginFailed(t *testing.T) {
	t.Parallel()
	pool := withTable(t)
	ctx, cancel := context.WithCancel(t.Context())
	tx := must(OnPool(ctx, pool))
	cancel()
	_, execErr := tx.Conn().Exec(t.Context(), `insert into t values (1)`)
	commitErr := tx.Commit(t.Context())
	if rows := takeRows(t, pool); execErr == nil || commitErr == nil || len(rows) > 0 {
		t.Errorf("got rows %v, Exec error %v and Commit error %v; want no rows and two errors", rows, execErr, commitErr)
	}
}

type queryTracer struct{ seen []string }

func (q *queryTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	q.seen = append(q.seen, data.SQL)
	return ctx
}

func (q *queryTracer) TraceQueryEnd(_ context.Context, _ *pgx.Conn, data pgx.TraceQueryEndData) {
	q.seen = append(q.seen, data.CommandTag.String())
}

func TestTracerWithoutBatchesSeesEachStatement(t *testing.T) {
	t.Parallel()
	ctx, pool, q := t.Context(), pgtest.Pool(t, nil), new(queryTracer)
	for _, tracer := range []pgx.QueryTracer{q, multitracer.New(q)} {
		q.seen = nil
		tx := must(OnPool(ctx, pgtest.Reopen(t, pool, func(cfg *pgx.ConnConfig) { cfg.Tracer = tracer })))
		must(tx.Exec(ctx, `select $1::int`, 1))
		tx.AfterCommit(`select 1`)
		if err := tx.Commit(ctx); err != nil || !slices.Equal(q.seen, []string{"begin", "BEGIN", "select $1::int", "SELECT 1", "commit", "COMMIT"}) {
			t.Errorf("%T saw %q with error %v, want begin, the select and commit with their tags, and no error", tracer, q.seen, err)
		}
	}
}

// An argument that cannot be encoded replaces the connection, but not one that broke under an earlier statement.
func TestNothingCommitsAfterTheFirstStatementWasLost(t *testing.T) {
	t.Parallel()
	const insert = `insert into t values ($1)`
	ctx, pool := t.Context(), withTable(t)
	tx := must(OnPool(ctx, pool))
	for _, sql := range []string{"begin", insert} { // as on a connection that was used before
		must(tx.conn.Prepare(ctx, sql, sql))
	}
	_ = tx.conn.PgConn().Conn().Close()
	_, _ = tx.Exec(ctx, `insert into t values (1)`)
	_, _ = tx.Exec(ctx, insert, struct{}{})
	_, _ = tx.Exec(ctx, insert, 2)
	err := tx.Commit(ctx)
	if rows := takeRows(t, pool); err == nil || len(rows) > 0 {
		t.Errorf("got rows %v and error %v, want no rows and an error", rows, err)
	}
}

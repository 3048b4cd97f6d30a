package lazytx

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// The functions here send BEGIN and the first statement in one request. If BEGIN fails, Postgres skips the rest of the request, so
// the statement never runs outside the transaction.

// beginPrefix precedes the first statement in the simple protocol. It is the text that pgx makes of a batch.
const beginPrefix = "begin\n;"

const syntaxError = "42601"

var errBatchBegins = errors.New("a batch made with BeginTx cannot be sent within a transaction")

// beginWithText is for Exec without arguments, which pgx sends as a simple query. Unless done, the statement has not run.
func (s *session) beginWithText(ctx context.Context, sql string) (tag pgconn.CommandTag, done bool, err error) {
	if s.begun || s.ended || mayBeName(sql) {
		return tag, false, nil
	}
	traced := s.traceStart(ctx, sql)
	begin, tag, err := s.sendText(traced, beginPrefix+sql)
	correctPosition(err)
	s.traceEnd(traced, tag, err)
	if s.begun = begin.String() != ""; !s.begun {
		err = s.notBegun(ctx, err)
	}
	return tag, s.begun || err != nil, err
}

// beginWith returns nil if the statement has not run, and must be sent by itself.
func (s *session) beginWith(ctx context.Context, sql string, args []any) *firstResult {
	if s.begun || s.ended || s.config.missesBatches || sql == "" || slices.ContainsFunc(args, isOption) {
		return nil
	}
	// A batch in the simple protocol knows no prepared statements, and expects one result of each entry.
	if s.config.simple && (mayBeName(sql) || strings.Contains(strings.TrimRight(sql, "; \t\r\n"), ";")) {
		return nil
	}
	results, err := s.beginWithBatch(ctx, &pgx.QueuedQuery{SQL: sql, Arguments: args})
	if early, ok := errors.AsType[pgx.ErrPreprocessingBatch](err); ok {
		err = early.Unwrap()
	}
	switch {
	case err != nil:
		return &firstResult{results: failed(err), refused: true}
	case results == nil:
		return nil
	}
	return &firstResult{results: results, simple: s.config.simple}
}

// beginWithBatch returns the results of the queries. With neither results nor an error they have not run, and must be sent by themselves.
func (s *session) beginWithBatch(ctx context.Context, queries ...*pgx.QueuedQuery) (pgx.BatchResults, error) {
	if s.conn.IsClosed() { // an earlier statement was lost, so notBegun must not replace the connection
		return nil, nil
	}
	b := new(pgx.Batch)
	b.Queue("begin")
	for _, q := range queries {
		b.Queue(q.SQL, q.Arguments...).Fn = q.Fn // a copy: sending changes it
	}
	results := s.conn.SendBatch(ctx, b)
	if _, err := results.Exec(); err != nil {
		_ = results.Close()
		return nil, s.notBegun(ctx, err)
	}
	s.begun = true
	return results, nil
}

// notBegun handles a request that failed before BEGIN had succeeded. It returns nil if the statement is to be sent again by itself,
// which gives the caller the error and the state of an ordinary transaction.
func (s *session) notBegun(ctx context.Context, err error) error {
	pg, answered := errors.AsType[*pgconn.PgError](err)
	_, early := errors.AsType[pgx.ErrPreprocessingBatch](err)
	switch {
	case answered && pg.Code == syntaxError: // may be valid by itself, such as the name of a prepared statement
		return nil
	case answered: // not repeated: it may be a timeout
		s.abort(ctx)
		return err
	case !s.conn.IsClosed(): // nothing was sent
		return nil
	case early && ctx.Err() == nil: // pgx closes the connection if it cannot encode an argument of a batch
		// The pool must not clean up a connection that the session still looks at.
		s.pooled.Hijack()
		if s.pooled = nil; s.acquire(ctx) == nil {
			return nil
		}
	}
	return err
}

// abort begins a failed transaction, so that a caller who ignores the first statement's error commits nothing.
func (s *session) abort(ctx context.Context) {
	s.begun = true
	_, _, _ = s.sendText(ctx, `begin; select 'jetmesh aborts this transaction because its first statement failed'::int`)
	if s.conn.PgConn().TxStatus() != 'E' {
		_ = s.conn.Close(ctx)
	}
}

// mayBeName reports whether sql looks like the name of a prepared statement.
func mayBeName(sql string) bool { return !strings.ContainsAny(sql, " \t\n") }

// isOption reports whether arg is an option of pgx that a batch does not take.
func isOption(arg any) bool {
	switch arg.(type) {
	case pgx.QueryExecMode, pgx.QueryResultFormats, pgx.QueryResultFormatsByOID:
		return true
	}
	return false
}

// correctPosition makes an error point into the caller's statement.
func correctPosition(err error) {
	const shift = int32(len(beginPrefix))
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Position > shift {
		pg.Position -= shift
	}
}

func failed(err error) pgx.BatchResults { return pgx.FailedBatchResults(new(pgx.Batch), err) }

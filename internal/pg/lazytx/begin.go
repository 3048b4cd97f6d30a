package lazytx

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// The functions in this file send BEGIN and the first statement in one request. If BEGIN fails, Postgres skips the rest
// of the request, so the statement never runs outside the transaction.

// beginPrefix precedes the first statement in the simple protocol. pgx joins the statements of a batch in the same way.
const beginPrefix = "begin\n;"

var errBatchBegins = errors.New("a batch made with BeginTx cannot be sent within a transaction")

// beginWithText sends BEGIN with an Exec that has no arguments, which pgx would send as a simple query. If done is
// false, the statement has not run.
func (s *session) beginWithText(ctx context.Context, sql string) (tag pgconn.CommandTag, done bool, err error) {
	if s.begun || s.ended || mayBeStatementName(sql) {
		return tag, false, nil
	}
	traced := s.traceStart(ctx, sql)
	begin, tag, err := s.sendText(traced, beginPrefix+sql)
	correctPosition(err)
	s.traceEnd(traced, tag, err)
	s.begun = begin.String() != ""
	if !s.begun {
		err = s.handleBeginFailure(ctx, err)
	}
	return tag, s.begun || err != nil, err
}

// beginWith sends BEGIN and one statement as a batch. It returns nil if the statement has not run and must be sent
// separately.
func (s *session) beginWith(ctx context.Context, sql string, args []any) *firstResult {
	if s.begun || s.ended || s.config.tracerSkipsBatches || sql == "" || slices.ContainsFunc(args, isOption) {
		return nil
	}
	// In the simple protocol a batch cannot name a prepared statement, and expects exactly one result per entry.
	if s.config.simpleProtocol && (mayBeStatementName(sql) || strings.Contains(strings.TrimRight(sql, "; \t\r\n"), ";")) {
		return nil
	}
	results, err := s.beginWithBatch(ctx, &pgx.QueuedQuery{SQL: sql, Arguments: args})
	if early, ok := errors.AsType[pgx.ErrPreprocessingBatch](err); ok {
		err = early.Unwrap()
	}
	switch {
	case err != nil:
		return &firstResult{results: failedResults(err), notExecuted: true}
	case results == nil:
		return nil
	}
	return &firstResult{results: results, simpleProtocol: s.config.simpleProtocol}
}

// beginWithBatch sends BEGIN and the queries as one batch. It returns nil, nil if the queries have not run and must be
// sent separately.
func (s *session) beginWithBatch(ctx context.Context, queries ...*pgx.QueuedQuery) (pgx.BatchResults, error) {
	if s.conn.IsClosed() { // an earlier statement was lost, so handleBeginFailure must not replace the connection
		return nil, nil
	}
	b := new(pgx.Batch)
	b.Queue("begin")
	for _, q := range queries {
		b.Queue(q.SQL, q.Arguments...).Fn = q.Fn // queue a copy, because sending modifies the query
	}
	results := s.conn.SendBatch(ctx, b)
	if _, err := results.Exec(); err != nil {
		_ = results.Close()
		return nil, s.handleBeginFailure(ctx, err)
	}
	s.begun = true
	return results, nil
}

// handleBeginFailure handles a request that failed before BEGIN succeeded. It returns nil if the statement should be
// resent separately, so that the caller gets the same error and transaction state as with plain pgx.
func (s *session) handleBeginFailure(ctx context.Context, err error) error {
	pg, answered := errors.AsType[*pgconn.PgError](err)
	_, early := errors.AsType[pgx.ErrPreprocessingBatch](err)
	switch {
	case answered && pg.Code == pgerrcode.SyntaxError: // the statement may be valid alone, such as a prepared statement's name
		return nil
	case answered: // do not resend: the error may be a timeout
		s.abort(ctx)
		// pgx prepares a batch before it sends BEGIN. The statement is at fault then, if abort could begin.
		s.beginFailed = !early || s.conn.IsClosed()
		return err
	case !s.conn.IsClosed(): // nothing was sent
		return nil
	case early && ctx.Err() == nil: // pgx closes the connection if it cannot encode an argument of a batch
		// Take the closed connection out of the pool, whose cleanup would race with this session's use of it.
		s.pooled.Hijack()
		s.pooled = nil
		if s.acquire(ctx) == nil {
			return nil
		}
	}
	return err
}

// FailedToBegin reports whether the first statement has failed because the server refused to begin a transaction.
func (tx *Tx) FailedToBegin() bool { return tx.beginFailed }

// abort starts a transaction and makes it fail, so that a caller who ignores the first statement's error commits
// nothing.
func (s *session) abort(ctx context.Context) {
	s.begun = true
	_, _, _ = s.sendText(ctx, `begin; select 'jetmesh aborts this transaction because its first statement failed'::int`)
	if s.conn.PgConn().TxStatus() != 'E' {
		_ = s.conn.Close(ctx)
	}
}

// mayBeStatementName reports whether sql looks like the name of a prepared statement.
func mayBeStatementName(sql string) bool { return !strings.ContainsAny(sql, " \t\n") }

// isOption reports whether arg is a pgx query option that batches do not support.
func isOption(arg any) bool {
	switch arg.(type) {
	case pgx.QueryExecMode, pgx.QueryResultFormats, pgx.QueryResultFormatsByOID:
		return true
	}
	return false
}

// correctPosition subtracts the length of beginPrefix from an error's position, so that it points into the caller's
// statement.
func correctPosition(err error) {
	const shift = int32(len(beginPrefix))
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Position > shift {
		pg.Position -= shift
	}
}

func failedResults(err error) pgx.BatchResults { return pgx.FailedBatchResults(new(pgx.Batch), err) }

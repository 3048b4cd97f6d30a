package lazytx

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"
	"github.com/jackc/pgx/v5/pgconn"
)

// connConfig caches settings of a connection, because Conn.Config makes a deep copy on each call.
type connConfig struct {
	tracer             pgx.QueryTracer
	tracerSkipsBatches bool // some tracer would not see a statement that is sent in a batch
	simpleProtocol     bool
}

func configOf(conn *pgx.Conn) *connConfig {
	const key = "jetmesh.commit"
	data := conn.PgConn().CustomData()
	if known, ok := data[key].(*connConfig); ok {
		return known
	}
	cfg := conn.Config()
	c := &connConfig{tracer: cfg.Tracer, simpleProtocol: cfg.DefaultQueryExecMode == pgx.QueryExecModeSimpleProtocol}
	switch t := cfg.Tracer.(type) {
	case *multitracer.Tracer:
		c.tracerSkipsBatches = len(t.BatchTracers) < len(t.QueryTracers)
	case nil, pgx.BatchTracer:
	default:
		c.tracerSkipsBatches = true
	}
	data[key] = c
	return c
}

// sendText runs statements as one simple query, which needs no preparation and works with any pooler. It returns the
// command tags of the first and the last statement. A tag is empty unless its statement succeeded.
func (s *session) sendText(ctx context.Context, sql string) (first, last pgconn.CommandTag, err error) {
	results := s.conn.PgConn().Exec(ctx, sql)
	if results.NextResult() {
		first, _ = results.ResultReader().Close() // results.Close returns the error
	}
	for results.NextResult() {
		last, _ = results.ResultReader().Close()
	}
	return first, last, results.Close()
}

// traceStart and traceEnd report a statement to the connection's tracer, because pgx does not trace sendText.
func (s *session) traceStart(ctx context.Context, sql string) context.Context {
	if s.config.tracer == nil {
		return ctx
	}
	return s.config.tracer.TraceQueryStart(ctx, s.conn, pgx.TraceQueryStartData{SQL: sql})
}

func (s *session) traceEnd(ctx context.Context, tag pgconn.CommandTag, err error) {
	if s.config.tracer != nil {
		s.config.tracer.TraceQueryEnd(ctx, s.conn, pgx.TraceQueryEndData{CommandTag: tag, Err: err})
	}
}

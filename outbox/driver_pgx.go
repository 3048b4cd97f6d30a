package outbox

import (
	"context"
	"runtime"
	"sync"
	"time"
	"weak"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/outbox/inbox"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/lazytx"
)

func openPgx(tx pgx.Tx) (txConn, error) {
	if tx == nil {
		return txConn{}, refuseTx("is nil: pass a transaction")
	}
	return txConn{pgxTx{anydriver.Pgx{DB: tx}}, tx}, nil
}

// pgxTx implements driver for pgx.
type pgxTx struct{ anydriver.Pgx }

// input avoids nulls in arrays: with array_nulls = off, the text protocols would turn a null key into "NULL". The
// subquery hides the number of events from the planner, which would otherwise plan each short list again.
func (d pgxTx) input(in *writeInput) (string, []any, error) {
	texts := func() []string { return make([]string, len(in.events)) }
	ids, consumers, types, aggTypes, aggIDs, keys, contentTypes, traceIDs := texts(), texts(), texts(), texts(), texts(), texts(), texts(), texts()
	payloads, maxRetries, occurred := make([][]byte, len(ids)), make([]int, len(ids)), make([]time.Time, len(ids))
	for i := range in.events {
		e := &in.events[i]
		ids[i] = e.ID
		consumers[i] = e.Consumer
		types[i] = e.Type
		aggTypes[i] = e.AggregateType
		aggIDs[i] = e.AggregateID
		keys[i] = e.IdempotencyKey
		payloads[i] = e.Payload
		contentTypes[i] = e.ContentType
		traceIDs[i] = e.TraceID
		maxRetries[i] = -1
		occurred[i] = e.Time.UTC()
		if n := store.MaxRetriesColumn(e); n != nil {
			maxRetries[i] = *n
		}
	}
	return `select * from unnest((select $2::uuid[]), $3::text[], $4::text[], $5::text[], $6::text[], array_replace($7::text[], '', null), $8::bytea[], $9::text[], $10::jsonb[], $11::text[],
		array_replace($12::int[], -1, null), array_replace($13::timestamptz[], '0001-01-01 00:00+00', null)) with ordinality`,
		[]any{store.UUIDs(ids), consumers, types, aggTypes, aggIDs, keys, payloads, contentTypes, in.headers, traceIDs, maxRetries, occurred}, nil
}

func (pgxTx) payload(data []byte) (string, any) { return `$8::bytea`, data }

// begunPgx implements [inbox.Transaction] for pgx.
type begunPgx struct {
	pgx.Tx
	db Beginner
}

func (t begunPgx) Insert(ctx context.Context, n inbox.Note) (bool, string, error) {
	return n.InsertPgx(ctx, t.Tx)
}

// Noted needs no id, because pgx reads the answer to COMMIT.
func (begunPgx) Noted(inbox.Insertion) {}

func (t begunPgx) Session() string { return inbox.SessionOf(t.Conn()) }

func (t begunPgx) FailedToBegin() bool {
	lazy, ok := t.Tx.(*lazytx.Tx)
	return ok && lazy.FailedToBegin()
}

func (t begunPgx) AnyDriver() anydriver.Conn { return anydriver.Pgx{DB: t.Tx} }

func (t begunPgx) Run(ctx context.Context, fn func(pgx.Tx) error) error {
	return runTx(ctx, t.db, t.Tx, fn)
}

// Ended needs no round trip. A transaction that its own methods have ended is left to Commit, which refuses it.
func (t begunPgx) Ended() bool {
	if lazy, ok := t.Tx.(*lazytx.Tx); ok {
		return lazy.EndedByStatement()
	}
	conn := t.Tx.Conn()
	return conn != nil && conn.PgConn().TxStatus() == 'I'
}

// singleConn is the connection behind a *pgx.Conn, a *pgxpool.Conn, a pgx.Tx or a type that embeds one. It is nil for a
// pool.
func singleConn(db Beginner) *pgconn.PgConn {
	switch db := db.(type) {
	case interface{ PgConn() *pgconn.PgConn }:
		return db.PgConn()
	case interface{ Conn() *pgx.Conn }:
		if conn := db.Conn(); conn != nil {
			return conn.PgConn()
		}
	}
	return nil
}

// connSemaphores holds a semaphore for each single connection, shared by all subscriptions and meshes of the process.
var connSemaphores sync.Map

func connSemaphore(conn *pgconn.PgConn) chan struct{} {
	key := weak.Make(conn)
	turn, known := connSemaphores.LoadOrStore(key, make(chan struct{}, 1))
	if !known {
		runtime.AddCleanup(conn, connSemaphores.Delete, any(key))
	}
	return turn.(chan struct{})
}

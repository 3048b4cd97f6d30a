package inbox

import (
	"cmp"
	"context"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// QueryRow implements handlerdb.Database.
func (db *DB[Tx]) QueryRow(ctx context.Context, statement string, args []any, dest ...any) (err error) {
	defer func() {
		if p := recover(); p != nil { // of a wrapper's Begin
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	if db.Shared() {
		c := db.Acquire(ctx)
		defer c.Release()
		if err := ctx.Err(); err != nil {
			return err
		}
		ctx = context.WithoutCancel(ctx) // pgx would close the only connection
	}
	t, err := db.Begin(handlerdb.OwnTransaction(ctx))
	if err != nil {
		return err
	}
	return t.Run(ctx, func(Tx) error {
		if !db.Shared() { // a single connection may be in a test's transaction
			if _, err := t.AnyDriver().Exec(ctx, `select `+readcommitted.LimitIdleSQL); err != nil {
				return err
			}
		}
		return anydriver.QueryRow(ctx, t.AnyDriver(), db.Schema.SQL(statement), args, dest...)
	})
}

// errAwaitsRepair hands an event back, as in an outage.
var errAwaitsRepair = mesh.Postpone(outagePostponement, invoke.ErrAwaitsRepair)

// checkMark returns an error if one of the attempts must wait for a repair. The transaction has inserted their notes.
func (db *DB[Tx]) checkMark(ctx context.Context, t Transaction[Tx], attempts ...handlerdb.Recall) error {
	if attempts[0] == nil || !attempts[0].ComparesMark() { // they are of one subscription
		return nil
	}
	s := &session{attempt: ctx, id: t.Session(), tx: t.AnyDriver(), schema: db.Schema}
	for _, attempt := range attempts {
		if attempt.AwaitsRepair(ctx, s) {
			return errAwaitsRepair
		}
		if s.broken != nil {
			return s.broken
		}
	}
	return nil
}

// A session implements [handlerdb.Session].
type session struct {
	attempt context.Context // a statement's own deadline would close the connection
	id      string
	tx      anydriver.Conn
	schema  store.Schema
	broken  error
}

func (s *session) ID() string { return s.id }

func (s *session) QueryRow(_ context.Context, statement string, args []any, dest ...any) (failure error) {
	failure, s.broken = tryQuery(s.attempt, s.tx, s.schema.SQL(statement), args, dest...)
	return cmp.Or(failure, s.broken)
}

// SessionOf is [Transaction.Session] for pgx. conn is nil if a wrapper hides it.
func SessionOf(conn *pgx.Conn) string {
	if conn == nil {
		return ""
	}
	const key = "jetmesh.session"
	data := conn.PgConn().CustomData()
	id, known := data[key].(string)
	if !known {
		id = uuid.NewString()
		data[key] = id
	}
	return id
}

// NoteKeyless records that the transactional handler that got ctx, if any, writes an event with neither a key nor an id.
func NoteKeyless(ctx context.Context) {
	if c, ok := ctx.Value(connectionKey{}).(interface{ noteKeyless() }); ok {
		c.noteKeyless()
	}
}

func (c *connection[Tx]) noteKeyless() {
	if c.wroteKeyless != nil {
		c.wroteKeyless.Store(true)
	}
}

// TakeWroteKeyless implements handlerdb.Database.
func (db *DB[Tx]) TakeWroteKeyless() bool { return db.wroteKeyless.Swap(false) }

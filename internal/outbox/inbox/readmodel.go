package inbox

import (
	"context"

	"jetmesh/internal/identity"
	"jetmesh/internal/outbox/readmodel"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

var _ readmodel.Database = (*DB[any])(nil)

// SetReadModel implements [readmodel.Database].
func (db *DB[Tx]) SetReadModel(m *readmodel.Model) { db.model.Store(m) }

// Describe implements [readmodel.Database].
func (db *DB[Tx]) Describe(ctx context.Context) (description string, err error) {
	err = db.Transact(ctx, func(_ Tx, conn anydriver.Conn) error {
		return anydriver.QueryRow(ctx, conn, identity.SelectDescription, []any{string(db.Schema)}, &description)
	})
	return description, err
}

// noteIfSuperseded covers a copy that arrives again because its outcome was lost. Its inbox note ends the transaction
// before that reads the run.
func (db *DB[Tx]) noteIfSuperseded(e *mesh.Event, log func(string)) {
	if !db.model.Load().Known().Takes(e) {
		log(readmodel.Superseded)
	}
}

// NoteWrite records that the transactional handler that got ctx, if any, writes an event.
func NoteWrite(ctx context.Context) {
	if c, ok := ctx.Value(connectionKey{}).(interface{ noteWrite() }); ok {
		c.noteWrite()
	}
}

func (c *connection[Tx]) noteWrite() {
	if c.wrote != nil {
		c.wrote.Store(true)
	}
}

// TakeWrote implements handlerdb.Database.
func (db *DB[Tx]) TakeWrote() bool { return db.wrote.Swap(false) }

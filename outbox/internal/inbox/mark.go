package inbox

import (
	"context"
	"fmt"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/pg/anydriver"
)

// QueryRow implements sibling.Database.
func (db *DB[Tx]) QueryRow(ctx context.Context, statement string, args []any, dest ...any) (err error) {
	defer func() {
		if p := recover(); p != nil { // of a wrapper's Begin
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	t, err := db.Begin(sibling.OwnTransaction(ctx))
	if err != nil {
		return err
	}
	return t.Run(ctx, func(Tx) error { return anydriver.QueryRow(ctx, t.AnyDriver(), db.Schema.SQL(statement), args, dest...) })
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

// TakeWroteKeyless implements sibling.Database.
func (db *DB[Tx]) TakeWroteKeyless() bool { return db.wroteKeyless.Swap(false) }

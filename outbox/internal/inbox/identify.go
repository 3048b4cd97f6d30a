package inbox

import (
	"context"
	"fmt"

	"jetmesh/internal/identity"
	"jetmesh/internal/pg/anydriver"
)

// selectHomeAndRight asks for the right first, because Postgres would log each refusal.
const selectHomeAndRight = `select {{schema}}.home(), has_table_privilege('{{schema}}.meta', 'select')`

// Identify returns the inbox's present name, and the outbox's source id, or "" if the user may not read table meta. A
// Shared database must not be asked.
func (db *DB[Tx]) Identify(ctx context.Context) (inbox, source string, err error) {
	defer func() {
		if p := recover(); p != nil { // of a wrapper's Begin
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	t, err := db.Begin(ctx)
	if err != nil {
		return "", "", err
	}
	defer func() { _ = t.Rollback(ctx) }()
	var home string
	var readable bool
	err = anydriver.QueryRow(ctx, t.AnyDriver(), db.Schema.SQL(selectHomeAndRight), nil, &home, &readable)
	if err == nil && readable {
		err = anydriver.QueryRow(ctx, t.AnyDriver(), db.Schema.SQL(identity.SelectSource), nil, &source)
	}
	return identity.InboxName(db.Schema, home), source, err
}

package inbox

import (
	"context"
	"fmt"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/pg/anydriver"
)

// Identity implements [handlerdb.Database].
func (db *DB[Tx]) Identity() any { return [2]any{db.Home, db.Schema} }

const selectRelayState = `
select current_database()::text, source_id::text, stream_created is not null,
	exists (select from {{schema}}.outbox) or exists (select from {{schema}}.topic_event) or exists (select from {{schema}}.scheduled)
		or exists (select from {{schema}}.topic_scheduled) or exists (select from {{schema}}.recurring)
from {{schema}}.meta`

// RelayState implements [handlerdb.Database].
func (db *DB[Tx]) RelayState(ctx context.Context) (s handlerdb.RelayState, err error) {
	defer func() {
		if p := recover(); p != nil { // of a wrapper's Begin
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	t, err := db.Begin(ctx)
	if err != nil {
		return s, err
	}
	defer func() { _ = t.Rollback(ctx) }()
	var database string
	err = anydriver.QueryRow(ctx, t.AnyDriver(), db.Schema.SQL(selectRelayState), nil, &database, &s.Source, &s.HadRelay, &s.HasEvents)
	s.Outbox = database + "." + string(db.Schema)
	return s, err
}

package relay

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"

	"jetmesh/outbox/internal/store"
)

var errSchemaGone = errors.New("the outbox's schema is gone: wait until the restore has ended, or else run `jetmesh setup`")

// checkRestored returns an error while a dump is being restored, or a safeguard is missing for another reason. The relay
// then waits. It ignores other failures of its query.
func (r *Relay) checkRestored(ctx context.Context) error {
	var missing []string
	err := r.db.QueryRow(ctx, r.cfg.Schema.SQL(`select {{schema}}.missing_safeguards()`)).Scan(&missing)
	switch code := store.SQLState(err); {
	case len(missing) > 0:
		err = fmt.Errorf("in schema %s, %s: wait until the restore has ended, or else run `jetmesh doctor`", r.cfg.Schema, missing[0])
	case r.hadSchema && (code == pgerrcode.InvalidSchemaName || code == pgerrcode.UndefinedFunction):
		err = errSchemaGone
	default:
		return nil
	}
	r.recurrer.SchemaValid.Store(false)
	return err
}

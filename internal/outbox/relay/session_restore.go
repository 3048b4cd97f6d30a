package relay

import (
	"context"
	"errors"
	"fmt"
)

var errSchemaGone = errors.New("the outbox's tables are gone: wait until the restore has ended, or else run `jetmesh doctor`")

// checkRestored returns an error while a dump is being restored, or a safeguard is missing for another reason. The relay
// then waits. It ignores failures of its queries.
func (r *Relay) checkRestored(ctx context.Context) error {
	var missing []string
	var gone bool
	err := r.db.QueryRow(ctx, r.cfg.Schema.SQL(`select {{schema}}.missing_safeguards()`)).Scan(&missing)
	if err != nil && r.hadSchema {
		_ = r.db.QueryRow(ctx, r.cfg.Schema.SQL(`select to_regclass('{{schema}}.schema_version') is null`)).Scan(&gone)
	}
	switch {
	case len(missing) > 0:
		err = fmt.Errorf("in schema %s, %s: wait until the restore has ended, or else run `jetmesh doctor`", r.cfg.Schema, missing[0])
	case gone:
		err = errSchemaGone
	default:
		return nil
	}
	r.recurrer.SchemaValid.Store(false)
	return err
}

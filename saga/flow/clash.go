package flow

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/mesh"
)

// freeIDForClash purges the earlier flow whose id the run of a clash needs, whatever its tenant.
// Awaited events find a flow by its id, so the id cannot take a suffix as a key does.
// If the earlier flow is still needed, the new one is a clash itself.
func freeIDForClash(ctx context.Context, tx flowstore.Tx, definition, id string) error {
	suffix := travel.Suffix(ctx)
	if suffix == "" {
		return nil
	}
	earlier, err := tx.Lock(ctx, definition, id)
	switch {
	case errors.Is(err, flowstore.ErrNotFound):
		return nil
	case err != nil, earlier.Headers[action.Header] == string(suffix):
		return err
	}
	if !earlier.State.Finished() || earlier.Flagged() {
		return mesh.Permanent(&invoke.CodedError{Code: action.CodeClash, Text: fmt.Sprintf(
			"flow: the run of a clash needs the id of an earlier flow that is unfinished or flagged: let that end, or undo or resolve it, and replay this (%s %q, flow %s)",
			definition, id, earlier.ID)})
	}
	return tx.Save(ctx, earlier, flowstate.Result{Flow: earlier.Flow, Purge: true})
}

package flow

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// checkTenant refuses a flow of another tenant.
func checkTenant(f *flowstate.Flow, callerTenant string) error {
	if !tenant.Differ(tenant.Of(f.Headers), callerTenant) {
		return nil
	}
	return fmt.Errorf("flow: %w", &mesh.FieldError{Field: "id", Reason: fmt.Sprintf(
		"%.80q belongs to another tenant's flow of %s: put the tenant into the id, or use a context without a tenant", f.AggregateID, f.Definition)})
}

// whyTaken returns the error for a new flow whose id is taken. Callers take [ErrExists] for a harmless repeat, so
// another tenant must not get it.
func whyTaken(ctx context.Context, tx flowstore.Tx, definition, id, callerTenant string) error {
	exists := fmt.Errorf("%w: %s %q", ErrExists, definition, id)
	if callerTenant == "" {
		return exists
	}
	row, err := flowstore.Find(ctx, tx, tx.Schema, definition, id)
	if errors.Is(err, flowstore.ErrNotFound) { // it was purged meanwhile
		return exists
	}
	if err != nil {
		return err
	}
	if err := checkTenant(&row.Flow, callerTenant); err != nil {
		return action.Taken(err)
	}
	return exists
}

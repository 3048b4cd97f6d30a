package outbox

import (
	"context"
	"fmt"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/outbox/inbox"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/recurring"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
)

// SetRecurring creates a schedule in the caller's transaction, or replaces the one with its name. Use it for schedules
// that come and go with your data, such as one for each customer. For a fixed one, use [Client.Recur].
//
// The schedule lasts through deploys, until it is removed. New times apply from the call on, and a new Event to every
// event that is not made yet. Setting the same schedule again changes nothing, and a paused one stays paused.
// The schedule makes no event until the transaction ends.
//
// If the schedule is wrong, or its name belongs to one from Recur or of a tenant that the event lacks, SetRecurring returns
// [mesh.FieldError] values, and the transaction stays usable. Roll back after any other error.
func (c Client[Tx]) SetRecurring(ctx context.Context, tx Tx, r Recurring) error {
	conn, err := c.conn(tx)
	if err != nil {
		return err
	}
	inbox.NoteWrite(ctx)
	c.headers.Fill(mesh.WithHeader(ctx, action.Header, ""), &r.Event) // the occurrences follow from no clash
	r.Event.Headers = store.WithoutOwnHeaders(r.Event.Headers)
	definition, err := r.definition()
	if err == nil {
		err = recurring.Set(ctx, conn, c.schema, definition)
	}
	if err != nil {
		return fmt.Errorf("outbox: recurring event %.128q: %w", r.Name, store.Schema(c.schema).ExplainMissing(err))
	}
	return nil
}

// RemoveRecurring removes a schedule in the caller's transaction, and reports whether there was one. It refuses the
// name of a schedule from [Client.Recur], as [Client.SetRecurring] does. It also refuses a schedule of another
// tenant than the context's.
//
// Events that the schedule has made are still delivered. If it is not paused, so are those that are due but that no
// relay has made yet.
//
// A schedule whose transaction has not committed is not found, so lock its customer's row in both transactions.
func (c Client[Tx]) RemoveRecurring(ctx context.Context, tx Tx, name string) (removed bool, err error) {
	conn, err := c.conn(tx)
	if err != nil {
		return false, err
	}
	inbox.NoteWrite(ctx)
	err = recurring.CheckName(name)
	if err == nil {
		removed, err = recurring.Unset(ctx, conn, c.schema, name, errortext.Storable(travel.Tenant(ctx)))
	}
	if err != nil {
		return false, fmt.Errorf("outbox: remove recurring event %.128q: %w", name, store.Schema(c.schema).ExplainMissing(err))
	}
	return removed, nil
}

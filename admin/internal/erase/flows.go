package erase

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/tenant"
)

// flows finds the aggregate's flows, and those that hold one of its events. Any other flow with the same id may be
// somebody else's, so the report only names it.
func (x *erasure) flows(ctx context.Context) (steps []func() error, err error) {
	store := flowstore.Store{DB: x.DB, Schema: x.Schema}
	if ok, err := store.Readable(ctx); !ok {
		x.recipients["flows: the database user may not read them; erase again as the schema's owner"] = true
		return nil, err
	}
	for cursor := ""; ; {
		var page []flowstore.Row
		if page, cursor, err = store.List(ctx, flowstore.Filter{AggregateID: x.aggregateID}, 1000, cursor); err != nil {
			return nil, err
		}
		for _, f := range page {
			if f.AggregateType != x.aggregateType && !f.HoldsEventOf(x.aggregateType) {
				if !f.Erased {
					x.recipients[fmt.Sprintf("flow %s with the same id, whose aggregate type is %s", f.Definition, f.AggregateType)] = true
				}
				continue
			}
			if x.isOfOtherTenant(f.ID, tenant.Of(f.Headers)) {
				continue
			}
			x.addEvent(f.ID, "")
			if !f.Erased && !f.State.Finished() {
				x.addUnfinished(f.ID, "flow "+f.Definition)
				x.noteStored(f.ID, f.StartedAt)
			}
			if !f.Erased {
				steps = append(steps, func() error { return x.eraseFlow(ctx, store, f.ID) })
			}
		}
		if cursor == "" {
			kept, err := x.keptEvents(ctx)
			return append(steps, kept...), err
		}
	}
}

// keptEvents finds the aggregate's events that are kept for flows that have not started.
func (x *erasure) keptEvents(ctx context.Context) (steps []func() error, err error) {
	var tenantByID map[string]string
	err = x.db().QueryRow(ctx, x.Schema.SQL(`select json_object_agg(event_id, coalesce(tenant, '')) from {{schema}}.flow_kept`+whereAggregate),
		x.aggregateType, x.aggregateID).Scan(&tenantByID)
	if anydriver.SQLState(err) == pgerrcode.InsufficientPrivilege {
		x.recipients["events that are kept for flows: the database user may not read them; erase again as the schema's owner"] = true
		return nil, nil
	}
	for id, owner := range tenantByID {
		if x.isOfOtherTenant(id, owner) {
			continue
		}
		x.addEvent(id, "")
		steps = append(steps, func() error {
			_, err := x.db().Exec(ctx, x.Schema.SQL(`delete from {{schema}}.flow_kept`+whereAggregate+` and event_id = $3`), x.aggregateType, x.aggregateID, id)
			return err
		})
	}
	return steps, err
}

func (x *erasure) eraseFlow(ctx context.Context, store flowstore.Store, id string) error {
	_, err := store.Act(ctx, id, flowstore.Action{Name: flowstate.ActionErase, Actor: x.By})
	if errors.Is(err, flowstore.ErrNotFound) { // it was purged since the search
		return nil
	}
	return err
}

package outbox

import (
	"context"
	"time"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
)

// Reschedule gives a scheduled event another time, or returns [ErrNotScheduled]. The event is named by its id or its
// idempotency key. The relay leaves it alone until the transaction ends. If a written and a published event have the same
// key, the key names the written one. If the context has a tenant, another tenant's event is refused with a
// [mesh.FieldError].
func (c Client[Tx]) Reschedule(ctx context.Context, tx Tx, idOrKey string, notBefore time.Time) error {
	conn, err := c.conn(tx)
	if err != nil {
		return err
	}
	return store.Schema(c.schema).Reschedule(ctx, conn, idOrKey, travel.Tenant(ctx), notBefore)
}

// Cancel deletes a scheduled event and frees its key, or returns [ErrNotScheduled]. The event is named as for
// [Client.Reschedule]. For a debounced event, see [Client.CancelDebounced].
func (c Client[Tx]) Cancel(ctx context.Context, tx Tx, idOrKey string) error {
	conn, err := c.conn(tx)
	if err != nil {
		return err
	}
	return store.Schema(c.schema).Cancel(ctx, conn, idOrKey, travel.Tenant(ctx))
}

// ErrNotScheduled is returned when no scheduled event has the given id or key.
var ErrNotScheduled = store.ErrNotScheduled

// Reschedule is [Client.Reschedule] for an operator's tool, which has a pool and no transaction.
func (s Schema) Reschedule(ctx context.Context, db Querier, idOrKey string, notBefore time.Time) error {
	return store.Schema(s).Reschedule(ctx, anydriver.PgxQuerier{DB: operator.WithOwnSettings(db)}, idOrKey, "", notBefore)
}

// Cancel is [Client.Cancel] for an operator's tool, which has a pool and no transaction.
func (s Schema) Cancel(ctx context.Context, db Querier, idOrKey string) error {
	return store.Schema(s).Cancel(ctx, anydriver.PgxQuerier{DB: operator.WithOwnSettings(db)}, idOrKey, "")
}

// A ScheduledFilter selects scheduled events; fields that are set must all match.
type ScheduledFilter struct {
	ID, Consumer, Type, AggregateType, AggregateID, IdempotencyKey, TraceID string

	Tenant       string // the exact value of the header "tenant"
	WithoutFlows bool   // leave out what flows schedule for themselves
	// Among, unless it is nil, limits the result to these consumers. It is a pointer, so that filters stay comparable.
	Among *[]string
}

// ListScheduled reads a page of the events that wait for their time, the earliest first, without their payloads. limit
// and cursor are as for [List]. db may be a transaction. A scheduled publish has no consumer.
func ListScheduled(ctx context.Context, db Querier, f ScheduledFilter, limit int, cursor string) (Page, error) {
	return DefaultSchema.ListScheduled(ctx, db, f, limit, cursor)
}

// ListScheduled is [ListScheduled] for this schema.
func (s Schema) ListScheduled(ctx context.Context, db Querier, f ScheduledFilter, limit int, cursor string) (Page, error) {
	return pageOf(operator.Schema(s).ListScheduled(ctx, db, operator.ScheduledFilter(f), limit, cursor))
}

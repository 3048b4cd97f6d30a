package trace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/admin/internal/access"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/outbox"
)

// scheduled adds the matching scheduled events, and returns their number. Call it after the outbox's events were added,
// so that an event that moves to the outbox in between is listed at most once.
func (t *tracer) scheduled(ctx context.Context) (n int, err error) {
	selectors := t.selectors()
	if t.mayBeRecord() {
		selectors = append(selectors, selector{id: t.id})
	}
	for _, by := range selectors {
		page, err := operator.Schema(t.s.Schema).ListScheduled(ctx, t.s.DB, by.scheduled(), maxEvents, "")
		if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == pgerrcode.InsufficientPrivilege {
			t.withheld = append(t.withheld, "scheduled events: the database user may not read them")
			return n, nil
		}
		if err != nil {
			return n, t.ignoreOutage(err, "scheduled events")
		}
		if page.NextCursor != "" {
			t.markIncomplete(fmt.Sprintf("scheduled events beyond the earliest %d", maxEvents))
		}
		for i := range page.Items {
			if r := &page.Items[i]; t.subjects[r.ID] == "" && (!access.CarriesCommands(r.Consumer) || access.ActorOf(ctx).May(access.ViewCommands)) {
				t.addScheduled(r)
				n++
			}
		}
	}
	return n, nil
}

func (t *tracer) addScheduled(r *store.Row) {
	due := r.NotBefore.UTC().Format(time.RFC3339)
	details := map[string]any{
		"consumer": r.Consumer, "eventType": r.Type, "aggregateType": r.AggregateType, "aggregateId": r.AggregateID, "traceId": r.TraceID,
		"status": outbox.StatusScheduled, "state": outbox.StatusScheduled, "notBefore": due,
	}
	if r.IdempotencyKey != "" {
		details["idempotencyKey"] = r.IdempotencyKey
	}
	t.addSubject(r.ID, "event", "", false)
	t.add([]orderedItem{{traceItem: traceItem{
		At: r.CreatedAt.UTC(), Kind: "event", EventId: r.ID, Status: outbox.StatusScheduled, Details: details,
		Summary: fmt.Sprintf("scheduled for %s: %s of %s %s to %s", due, r.Type, r.AggregateType, r.AggregateID, cmp.Or(r.Consumer, "subscribers")),
	}}})
}

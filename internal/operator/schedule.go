package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/tenant"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
)

// A ScheduledFilter selects scheduled events; fields that are set must all match.
type ScheduledFilter struct {
	ID, Consumer, Type, AggregateType, AggregateID, IdempotencyKey, TraceID string

	Tenant       string // the exact value of the header "tenant"
	WithoutFlows bool   // leave out what flows schedule for themselves
	// Among, unless it is nil, limits the result to these consumers. It is a pointer, so that filters stay comparable.
	Among *[]string
}

// ListScheduled reads a page of the events that wait for their time, the earliest first, without their payloads. limit
// and cursor are as for [Schema.List]. db may be a transaction. A scheduled publish has no consumer.
func (s Schema) ListScheduled(ctx context.Context, db Querier, f ScheduledFilter, limit int, cursor string) (page Page, err error) {
	limit = cmp.Or(limit, DefaultLimit)
	if limit < 1 || limit > MaxLimit {
		return page, &mesh.FieldError{Field: "limit", Reason: fmt.Sprintf("must be between 1 and %d, not %d", MaxLimit, limit)}
	}
	if err := store.CheckUUID("id", f.ID); f.ID != "" && err != nil {
		return page, err
	}
	var c clauses
	for _, field := range [][2]string{{"id", f.ID}, {"consumer", f.Consumer}, {"event_type", f.Type}, {"aggregate_type", f.AggregateType},
		{"aggregate_id", f.AggregateID}, {"idempotency_key", f.IdempotencyKey}, {"trace_id", f.TraceID}, {tenant.OfSQL("headers"), f.Tenant}} {
		if field[1] != "" {
			c.add(field[0]+" = $%d", errortext.Storable(field[1]))
		}
	}
	if f.Among != nil {
		c.add("consumer = any($%d)", *f.Among)
	}
	if f.WithoutFlows {
		c.conditions = append(c.conditions, `event_type not in ('flow.timer', 'flow.kept')`)
	}
	return s.pageOfScheduled(ctx, db, c, f.Consumer == "" && f.Among == nil, limit, cursor)
}

// pageOfScheduled reads the scheduled events o that meet the conditions. Published ones have no consumer.
func (s Schema) pageOfScheduled(ctx context.Context, db Querier, c clauses, published bool, limit int, cursor string) (page Page, err error) {
	micros, id, _ := strings.Cut(cmp.Or(cursor, "-1_"+uuid.Nil.String()), "_")
	after, err := strconv.ParseInt(micros, 10, 56)
	if err != nil || store.CheckUUID("", id) != nil {
		return page, &mesh.FieldError{Field: "cursor", Reason: "is not from a page of scheduled events"}
	}
	c.add("(not_before, id) > ("+c.parameter(time.UnixMicro(after))+"::timestamptz, $%d::uuid)", id)
	most := c.parameter(limit + 1)
	conn := anydriver.PgxQuerier{DB: WithOwnSettings(db)}
	list := func(rows string) error {
		_, err := store.Schema(s).QueryScheduled(ctx, conn, `select `+strings.Replace(store.HexColumns, "o.payload", "''", 1)+` from `+rows+
			` o where `+c.where()+` order by not_before, id limit `+most, c.args, func(scan anydriver.Scanner) error {
			r, err := store.ScanHexColumns(scan)
			page.Items = append(page.Items, r)
			return err
		})
		return err
	}
	page.Items = []store.Row{}
	if err = list(store.ScheduledRows); err == nil && published {
		err = store.Schema(s).IfScheduledPublishes(ctx, conn, "select", func() error { return list(store.ScheduledPublishedRows) })
		slices.SortFunc(page.Items, func(a, b store.Row) int { return cmp.Or(a.NotBefore.Compare(b.NotBefore), cmp.Compare(a.ID, b.ID)) })
	}
	if err != nil {
		return Page{}, err
	}
	if len(page.Items) > limit {
		last := page.Items[limit-1]
		page.Items = page.Items[:limit]
		page.NextCursor = fmt.Sprintf("%d_%s", last.NotBefore.UnixMicro(), last.ID)
	}
	return page, err
}

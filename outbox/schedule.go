package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/tenant"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
)

// StatusScheduled is the status of an event that waits for its NotBefore. It is not in the outbox yet: [ListScheduled]
// finds it, [Get] and [List] do not.
const StatusScheduled = "scheduled"

// ErrNotScheduled is returned when no scheduled event has the given id or key.
var ErrNotScheduled = errors.New("outbox: no such scheduled event (it was cancelled, or its time has come)")

// scheduledRows gives table scheduled the columns of the outbox, so that one scanner reads both. next_retry_at carries
// NotBefore.
const scheduledRows = `(select *, 'scheduled' as status, not_before as next_retry_at, ` + defaultDeliveryColumns + ` from {{schema}}.scheduled)`

// defaultDeliveryColumns are the outbox's columns about delivery, for an event that is not in the outbox.
const defaultDeliveryColumns = `0::bigint as seq, 0 as generation, 0 as attempt, 0 as retry_count,
	null as error_code, null as error_message, null as locked_by, null::timestamptz as locked_at, null::timestamptz as started_at,
	null::float8 as duration_ms, null::bigint as stream_seq, null as duplicate_of, created_at as updated_at,
	null::timestamptz as published_at, null::timestamptz as settled_at`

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

// Reschedule gives a scheduled event another time, or returns [ErrNotScheduled]. The event is named by its id or its
// idempotency key. The relay leaves it alone until the transaction ends. If a written and a published event have the same
// key, the key names the written one. If the context has a tenant, another tenant's event is refused with a
// [mesh.FieldError].
func (c Client[Tx]) Reschedule(ctx context.Context, tx Tx, idOrKey string, notBefore time.Time) error {
	conn, err := c.conn(tx)
	if err != nil {
		return err
	}
	return c.schema.reschedule(ctx, conn, idOrKey, travel.Tenant(ctx), notBefore)
}

// Cancel deletes a scheduled event and frees its key, or returns [ErrNotScheduled]. The event is named as for
// [Client.Reschedule]. For a debounced event, see [Client.CancelDebounced].
func (c Client[Tx]) Cancel(ctx context.Context, tx Tx, idOrKey string) error {
	conn, err := c.conn(tx)
	if err != nil {
		return err
	}
	return c.schema.cancel(ctx, conn, idOrKey, travel.Tenant(ctx))
}

// ListScheduled is [ListScheduled] for this schema.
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
	conn := anydriver.PgxQuerier{DB: withOwnSettings(db)}
	list := func(rows string) error {
		_, err := s.queryScheduled(ctx, conn, `select `+strings.Replace(hexColumns, "o.payload", "''", 1)+` from `+rows+
			` o where `+c.where()+` order by not_before, id limit `+most, c.args, func(scan scanner) error {
			r, err := scanHexColumns(scan)
			page.Items = append(page.Items, r)
			return err
		})
		return err
	}
	page.Items = []Row{}
	if err = list(scheduledRows); err == nil && published {
		err = s.ifScheduledPublishes(ctx, conn, "select", func() error { return list(scheduledPublishedRows) })
		slices.SortFunc(page.Items, func(a, b Row) int { return cmp.Or(a.NotBefore.Compare(b.NotBefore), cmp.Compare(a.ID, b.ID)) })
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

// Reschedule is [Client.Reschedule] for an operator's tool, which has a pool and no transaction.
func (s Schema) Reschedule(ctx context.Context, db Querier, idOrKey string, notBefore time.Time) error {
	return s.reschedule(ctx, anydriver.PgxQuerier{DB: withOwnSettings(db)}, idOrKey, "", notBefore)
}

func (s Schema) reschedule(ctx context.Context, db anydriver.Querier, idOrKey, callerTenant string, notBefore time.Time) error {
	if year := notBefore.UTC().Year(); year < 1970 || year > 2199 {
		return &mesh.FieldError{Field: "notBefore", Reason: fmt.Sprintf("is in the year %d, outside 1970 to 2199", year)}
	}
	return s.changeScheduled(ctx, db, "update", `update {{table}} set not_before = $5`, idOrKey, callerTenant, timeText(notBefore))
}

// Cancel is [Client.Cancel] for an operator's tool, which has a pool and no transaction.
func (s Schema) Cancel(ctx context.Context, db Querier, idOrKey string) error {
	return s.cancel(ctx, anydriver.PgxQuerier{DB: withOwnSettings(db)}, idOrKey, "")
}

func (s Schema) cancel(ctx context.Context, db anydriver.Querier, idOrKey, callerTenant string) error {
	return s.changeScheduled(ctx, db, "delete", `delete from {{table}}`, idOrKey, callerTenant)
}

// selectNamed selects the ids of the scheduled events with the id $1, or else with the key $2. A key also names the events
// that replayed clashes have written under it, whose keys begin with $4. The range lets any collation use the index.
const selectNamed = `select id from {{table}} where id = any(coalesce((select array[id] from {{table}} where id = $1), array(
	select id from {{table}} where idempotency_key = $2 union all
	select id from {{table}} where idempotency_key > $4 and idempotency_key < $4 || 'z' and starts_with(idempotency_key, $4))))`

var (
	ofOtherTenant = tenant.DifferSQL(tenant.OfSQL("headers"), `$3::text`)
	namedEvent    = selectNamed + ` and not ` + ofOtherTenant
)

// changeScheduled runs a statement on one scheduled event. It returns ErrNotScheduled only if the user sees no such event.
func (s Schema) changeScheduled(ctx context.Context, db anydriver.Querier, privilege, statement, idOrKey, callerTenant string, args ...any) error {
	var id *string
	if store.CheckUUID("", idOrKey) == nil {
		id = &idOrKey
	}
	name := []any{id, errortext.Storable(idOrKey), errortext.Storable(callerTenant), errortext.Storable(action.Stem(idOrKey))}
	changed, err := s.changeIn(ctx, db, "{{schema}}.scheduled", privilege, statement, append(name, args...))
	if err != nil || changed {
		return err
	}
	const published = "{{schema}}.topic_scheduled"
	allowed := false
	err = s.ifScheduledPublishes(ctx, db, privilege, func() (err error) {
		allowed = true
		changed, err = s.changeIn(ctx, db, published, privilege, statement, append(name, args...))
		return err
	})
	if err == nil && !allowed {
		err = s.ifScheduledPublishes(ctx, db, "select", func() error {
			_, err := s.queryScheduled(ctx, db, strings.ReplaceAll(namedEvent, "{{table}}", published), name, func(scanner) error {
				return fmt.Errorf("%.130q is unchanged: grant this database user %s on %s", idOrKey, privilege, s.SQL(published))
			})
			return err
		})
	}
	if err == nil && !changed && callerTenant != "" {
		err = s.refuseOtherTenant(ctx, db, idOrKey, name)
	}
	if err != nil || changed {
		return err
	}
	return fmt.Errorf("%w: %.130q", ErrNotScheduled, idOrKey)
}

// refuseOtherTenant returns an error if the event that name has not found is that of another tenant.
func (s Schema) refuseOtherTenant(ctx context.Context, db anydriver.Querier, idOrKey string, name []any) error {
	search := func(table string) error {
		statement := strings.ReplaceAll(selectNamed+` and `+ofOtherTenant, "{{table}}", table)
		found, err := s.queryScheduled(ctx, db, statement, name, scanNothing)
		if found {
			return &mesh.FieldError{Field: "idOrKey", Reason: fmt.Sprintf("%.130q belongs to an event of another tenant: use a context with that tenant, or with none", idOrKey)}
		}
		return err
	}
	if err := search("{{schema}}.scheduled"); err != nil {
		return err
	}
	return s.ifScheduledPublishes(ctx, db, "select", func() error { return search("{{schema}}.topic_scheduled") })
}

// changeIn runs the statement on the named event of one table. A policy makes it skip a row without an error. So does a
// relay that has just moved the event, but then the row is gone.
func (s Schema) changeIn(ctx context.Context, db anydriver.Querier, table, privilege, statement string, args []any) (changed bool, err error) {
	statement = `with named as (` + namedEvent + `), changed as (` + statement + ` where id = any(array(select id from named)) returning 1)
		select id::text, exists (select from changed) from named limit 1`
	var id string
	seen, err := s.queryScheduled(ctx, db, strings.ReplaceAll(statement, "{{table}}", table), args, func(scan scanner) error { return scan(&id, &changed) })
	if err != nil || changed || !seen {
		return changed, err
	}
	kept, err := s.queryScheduled(ctx, db, `select 1 from `+table+` where id = $1`, []any{id}, scanNothing)
	if kept {
		return false, fmt.Errorf("outbox: scheduled event %s is unchanged, because of row-level security or a trigger: give this database user a policy for %s on %s",
			id, privilege, s.SQL(table))
	}
	return false, err
}

// ifScheduledPublishes calls query if the role has the privilege on table topic_scheduled. It asks first,
// because a service that uses no topics may lack the grant, and an error would abort its transaction.
func (s Schema) ifScheduledPublishes(ctx context.Context, db anydriver.Querier, privilege string, query func() error) error {
	allowed, err := s.queryScheduled(ctx, db, `select 1 from to_regclass('{{schema}}.topic_scheduled') t
		where has_table_privilege(t, 'select') and has_table_privilege(t, $1::text)`, []any{privilege}, scanNothing)
	if !allowed {
		return err
	}
	return query()
}

func scanNothing(scanner) error { return nil }

// queryScheduled calls fn for each row of a statement, and reports whether there was any.
func (s Schema) queryScheduled(ctx context.Context, db anydriver.Querier, statement string, args []any, fn func(scanner) error) (found bool, err error) {
	if err := s.Check(); err != nil {
		return false, err
	}
	err = db.Query(ctx, s.SQL(statement), args, func(scan scanner) error {
		found = true
		return fn(scan)
	})
	if err != nil {
		return false, fmt.Errorf("outbox: scheduled events: %w", s.explainMissing(err))
	}
	return found, nil
}

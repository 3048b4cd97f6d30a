package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/tenant"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
)

// PublishedRows and scheduledPublishedRows give the log's tables the columns of the outbox; see [scheduledRows].
const (
	PublishedRows = `(select id, '' as consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id,
	max_retries, occurred_at, created_at, 'pending' as status, null::timestamptz as next_retry_at, ` + defaultDeliveryColumns + ` from {{schema}}.topic_event)`
	ScheduledPublishedRows = `(select *, '' as consumer, 'scheduled' as status, not_before as next_retry_at, ` + defaultDeliveryColumns + ` from {{schema}}.topic_scheduled)`
)

// ErrNotScheduled is returned when no scheduled event has the given id or key.
var ErrNotScheduled = errors.New("outbox: no such scheduled event (it was cancelled, or its time has come)")

// ScheduledRows gives table scheduled the columns of the outbox, so that one scanner reads both. next_retry_at carries
// NotBefore.
const ScheduledRows = `(select *, 'scheduled' as status, not_before as next_retry_at, ` + defaultDeliveryColumns + ` from {{schema}}.scheduled)`

// defaultDeliveryColumns are the outbox's columns about delivery, for an event that is not in the outbox.
const defaultDeliveryColumns = `0::bigint as seq, 0 as generation, 0 as attempt, 0 as retry_count,
	null as error_code, null as error_message, null as locked_by, null::timestamptz as locked_at, null::timestamptz as started_at,
	null::float8 as duration_ms, null::bigint as stream_seq, null as duplicate_of, created_at as updated_at,
	null::timestamptz as published_at, null::timestamptz as settled_at`

func (s Schema) Reschedule(ctx context.Context, db anydriver.Querier, idOrKey, callerTenant string, notBefore time.Time) error {
	if year := notBefore.UTC().Year(); year < 1970 || year > 2199 {
		return &mesh.FieldError{Field: "notBefore", Reason: fmt.Sprintf("is in the year %d, outside 1970 to 2199", year)}
	}
	return s.changeScheduled(ctx, db, "update", `update {{table}} set not_before = $5`, idOrKey, callerTenant, TimeText(notBefore))
}

func (s Schema) Cancel(ctx context.Context, db anydriver.Querier, idOrKey, callerTenant string) error {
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
	if CheckUUID("", idOrKey) == nil {
		id = &idOrKey
	}
	name := []any{id, errortext.Storable(idOrKey), errortext.Storable(callerTenant), errortext.Storable(action.Stem(idOrKey))}
	changed, err := s.changeIn(ctx, db, "{{schema}}.scheduled", privilege, statement, append(name, args...))
	if err != nil || changed {
		return err
	}
	const published = "{{schema}}.topic_scheduled"
	allowed := false
	err = s.IfScheduledPublishes(ctx, db, privilege, func() (err error) {
		allowed = true
		changed, err = s.changeIn(ctx, db, published, privilege, statement, append(name, args...))
		return err
	})
	if err == nil && !allowed {
		err = s.IfScheduledPublishes(ctx, db, "select", func() error {
			_, err := s.QueryScheduled(ctx, db, strings.ReplaceAll(namedEvent, "{{table}}", published), name, func(anydriver.Scanner) error {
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
		found, err := s.QueryScheduled(ctx, db, statement, name, ScanNothing)
		if found {
			return &mesh.FieldError{Field: "idOrKey", Reason: fmt.Sprintf("%.130q belongs to an event of another tenant: use a context with that tenant, or with none", idOrKey)}
		}
		return err
	}
	if err := search("{{schema}}.scheduled"); err != nil {
		return err
	}
	return s.IfScheduledPublishes(ctx, db, "select", func() error { return search("{{schema}}.topic_scheduled") })
}

// changeIn runs the statement on the named event of one table. A policy makes it skip a row without an error. So does a
// relay that has just moved the event, but then the row is gone.
func (s Schema) changeIn(ctx context.Context, db anydriver.Querier, table, privilege, statement string, args []any) (changed bool, err error) {
	statement = `with named as (` + namedEvent + `), changed as (` + statement + ` where id = any(array(select id from named)) returning 1)
		select id::text, exists (select from changed) from named limit 1`
	var id string
	seen, err := s.QueryScheduled(ctx, db, strings.ReplaceAll(statement, "{{table}}", table), args, func(scan anydriver.Scanner) error { return scan(&id, &changed) })
	if err != nil || changed || !seen {
		return changed, err
	}
	kept, err := s.QueryScheduled(ctx, db, `select 1 from `+table+` where id = $1`, []any{id}, ScanNothing)
	if kept {
		return false, fmt.Errorf("outbox: scheduled event %s is unchanged, because of row-level security or a trigger: give this database user a policy for %s on %s",
			id, privilege, s.SQL(table))
	}
	return false, err
}

// IfScheduledPublishes calls query if the role has the privilege on table topic_scheduled. It asks first,
// because a service that uses no topics may lack the grant, and an error would abort its transaction.
func (s Schema) IfScheduledPublishes(ctx context.Context, db anydriver.Querier, privilege string, query func() error) error {
	allowed, err := s.QueryScheduled(ctx, db, `select 1 from to_regclass('{{schema}}.topic_scheduled') t
		where has_table_privilege(t, 'select') and has_table_privilege(t, $1::text)`, []any{privilege}, ScanNothing)
	if !allowed {
		return err
	}
	return query()
}

func ScanNothing(anydriver.Scanner) error { return nil }

// QueryScheduled calls fn for each row of a statement, and reports whether there was any.
func (s Schema) QueryScheduled(ctx context.Context, db anydriver.Querier, statement string, args []any, fn func(anydriver.Scanner) error) (found bool, err error) {
	if err := s.Check(); err != nil {
		return false, err
	}
	err = db.Query(ctx, s.SQL(statement), args, func(scan anydriver.Scanner) error {
		found = true
		return fn(scan)
	})
	if err != nil {
		return false, fmt.Errorf("outbox: scheduled events: %w", s.ExplainMissing(err))
	}
	return found, nil
}

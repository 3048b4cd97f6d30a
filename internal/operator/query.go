package operator

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// A Query selects events. All fields that are set must match; a list matches if any of its values does.
type Query struct {
	Statuses       []string
	Consumers      []string
	Types          []string
	AggregateTypes []string
	AggregateID    string
	IdempotencyKey string
	TraceID        string
	CreatedFrom    time.Time // inclusive
	CreatedTo      time.Time // exclusive

	// WrittenFrom (inclusive) and WrittenTo (exclusive) compare with the time at which an event was written or published.
	// For a subscriber's copy, CreatedFrom and CreatedTo compare with the time of the copy, which may be much later. No
	// index serves WrittenTo in an outbox with topics, so a page may be short or empty, and yet have a NextCursor.
	WrittenFrom time.Time `json:",omitzero"`
	WrittenTo   time.Time `json:",omitzero"`

	// Tenant is the exact value of the header "tenant". No index has it, so a page may be short or empty, and yet have a
	// NextCursor.
	Tenant string `json:",omitempty"`
	// States selects by the words that people see: scheduled, waiting, running, retrying, exhausted, skipped and handled.
	// [Schema.Find] lists scheduled events only if this asks for them. They then come first, the earliest first.
	States []string `json:",omitempty"`
	// Running has the ids of the events whose handlers run now, which no row shows. The others count as waiting or retrying.
	Running []string `json:"-"`

	// If any of the following fields is set, only events that are now failed or skipped match.

	ErrorCodes   []string
	Fingerprints []string  // values of [FailureGroup].Fingerprint
	Exhausted    *bool     // true: failed with no retry left; false: failed with a retry planned
	FailedFrom   time.Time // earliest time of the last failure, inclusive
	LatestFailed bool      // sorts by the last failure, the latest first

	Variants  []string `json:",omitempty"` // keys of [FailureVariant]
	ErrorText string   `json:",omitempty"` // substring of the last error's message, case-insensitive
	// Planned selects, if true, the events that their handler has postponed, and otherwise all but those.
	Planned *bool `json:",omitempty"`
	// Unsearched is a consumer whose errors and headers the caller may not read: ErrorText and Tenant match none of its
	// events, and no tap's copies of them.
	Unsearched string `json:"-"`
	// Hidden marks where the part of an error begins that the caller may not read: ErrorText must occur before Hidden
	// matches. It is applied to lower-case text, and must also be a valid Postgres regular expression.
	Hidden *regexp.Regexp `json:"-"`
}

// maxQueryValues bounds the values of one list.
const maxQueryValues = 100

var fingerprintPattern = regexp.MustCompile(`^[0-9a-f]{16}$`)

// Find is [Schema.List] with more filters.
func (s Schema) Find(ctx context.Context, db SnapshotBeginner, q Query, limit int, cursor string) (Page, error) {
	limit = cmp.Or(limit, DefaultLimit)
	if err := s.checkPage(&q, limit); err != nil {
		return Page{}, err
	}
	var page Page
	if q.wantsScheduled() && (cursor == "" || strings.HasPrefix(cursor, scheduledCursor)) {
		var err error
		if page, err = s.findScheduled(ctx, db, q, limit, cursor); err != nil || page.NextCursor != "" {
			return page, err
		}
		limit -= len(page.Items)
		cursor = ""
	}
	after := pagePosition{seq: math.MaxInt64}
	if cursor != "" {
		var err error
		if after, err = q.parseCursor(cursor); err != nil {
			return Page{}, err
		}
	}
	ofRows, possible := q.withStatuses()
	if !possible {
		return page, nil
	}
	if limit == 0 { // scheduled events have filled the page
		page.NextCursor = q.cursor(after)
		return page, nil
	}
	var items []store.Row
	var next pagePosition
	err := pgx.BeginTxFunc(ctx, db, readcommitted.Snapshot, func(tx pgx.Tx) (err error) {
		if ofRows, err = s.narrowToWritten(ctx, tx, ofRows); err != nil {
			return err
		}
		items, next, err = search{schema: s, tx: tx, query: ofRows, after: after, limit: limit}.run(ctx)
		if err != nil {
			return err
		}
		return s.markHeld(ctx, tx, items)
	})
	if err != nil {
		return Page{}, fmt.Errorf("outbox: list events: %w", store.Schema(s).ExplainMissing(err))
	}
	if len(page.Items) > 0 {
		items = append(page.Items, items...)
	}
	page.Items = items
	if next.seq > 0 {
		page.NextCursor = q.cursor(next)
	}
	return page, nil
}

func (s Schema) checkPage(q *Query, limit int) error {
	if err := s.Check(); err != nil {
		return err
	}
	if limit < 1 || limit > MaxLimit {
		return &mesh.FieldError{Field: "limit", Reason: fmt.Sprintf("must be 1 to %d, not %d", MaxLimit, limit)}
	}
	return q.check()
}

// check refuses values that no event can have.
func (q *Query) check() error {
	for _, status := range q.Statuses {
		switch status {
		case store.StatusPending, store.StatusDispatching, store.StatusDispatched, store.StatusFailed, store.StatusSkipped:
		default:
			return &mesh.FieldError{Field: "status", Reason: fmt.Sprintf("must be pending, dispatching, dispatched, failed or skipped, not %.40q", status)}
		}
	}
	for _, state := range q.States {
		if !slices.Contains(eventstate.All, state) {
			return &mesh.FieldError{Field: "state", Reason: fmt.Sprintf("must be one of %s, not %.40q", strings.Join(eventstate.All, ", "), state)}
		}
	}
	for _, v := range []struct {
		field  string
		values []string
	}{{"consumer", q.Consumers}, {"eventType", q.Types}, {"aggregateType", q.AggregateTypes}, {"aggregateId", []string{q.AggregateID}},
		{"idempotencyKey", []string{q.IdempotencyKey}}, {"traceId", []string{q.TraceID}}, {"errorCode", q.ErrorCodes}, {"fingerprint", q.Fingerprints},
		{"variant", q.Variants}, {"errorText", []string{q.ErrorText}}, {"tenant", []string{q.Tenant}}} {
		if len(v.values) > maxQueryValues {
			return &mesh.FieldError{Field: v.field, Reason: fmt.Sprintf("has %d values: give at most %d", len(v.values), maxQueryValues)}
		}
		for _, value := range v.values {
			if strings.ToValidUTF8(value, "") != value || strings.ContainsRune(value, 0) {
				return &mesh.FieldError{Field: v.field, Reason: "is not valid UTF-8 or holds NUL"}
			}
		}
	}
	for _, f := range q.Fingerprints {
		if !fingerprintPattern.MatchString(f) {
			return &mesh.FieldError{Field: "fingerprint", Reason: fmt.Sprintf("must be 16 hexadecimal digits, as a failure group has, not %.40q", f)}
		}
	}
	for _, key := range q.Variants {
		if err := errorgroup.CheckVariant(key); err != nil {
			return &mesh.FieldError{Field: "variant", Reason: err.Error()}
		}
	}
	for _, v := range []struct {
		field string
		at    time.Time
	}{{"createdFrom", q.CreatedFrom}, {"createdTo", q.CreatedTo}, {"writtenFrom", q.WrittenFrom}, {"writtenTo", q.WrittenTo}, {"failedFrom", q.FailedFrom}} {
		if y := v.at.Year(); !v.at.IsZero() && (y < 1 || y > 9999) {
			return &mesh.FieldError{Field: v.field, Reason: "must lie in the years 1 to 9999"}
		}
	}
	if !q.CreatedFrom.IsZero() && !q.CreatedTo.IsZero() && !q.CreatedFrom.Before(q.CreatedTo) {
		return &mesh.FieldError{Field: "createdFrom", Reason: "must be before createdTo"}
	}
	if !q.WrittenFrom.IsZero() && !q.WrittenTo.IsZero() && !q.WrittenFrom.Before(q.WrittenTo) {
		return &mesh.FieldError{Field: "writtenFrom", Reason: "must be before writtenTo"}
	}
	return nil
}

// onlyFailures reports whether only failed and skipped events can match. Table failure then serves the query.
func (q *Query) onlyFailures() bool {
	failed := func(status string) bool { return status == store.StatusFailed || status == store.StatusSkipped }
	return q.hasFailureFilter() || len(q.Statuses) > 0 && !slices.ContainsFunc(q.Statuses, func(status string) bool { return !failed(status) })
}

func (q *Query) hasFailureFilter() bool {
	return len(q.ErrorCodes)+len(q.Fingerprints)+len(q.Variants) > 0 || q.ErrorText != "" || q.Exhausted != nil || q.Planned != nil ||
		!q.FailedFrom.IsZero() || q.LatestFailed
}

// hidesConsumer reports whether a filter would reveal something about the events of Unsearched.
func (q *Query) hidesConsumer() bool { return q.Unsearched != "" && q.ErrorText+q.Tenant != "" }

// clauses collects the conditions of a statement and their arguments.
type clauses struct {
	conditions []string
	args       []any
}

// add appends a condition, in which %d is the number of the value's parameter.
func (c *clauses) add(condition string, value any) {
	c.args = append(c.args, value)
	c.conditions = append(c.conditions, fmt.Sprintf(condition, len(c.args)))
}

// parameter appends an argument, and returns its placeholder.
func (c *clauses) parameter(value any) string {
	c.args = append(c.args, value)
	return fmt.Sprintf("$%d", len(c.args))
}

// where joins the conditions with "and". It returns "true" if there are none.
func (c *clauses) where() string {
	return strings.Join(append([]string{"true"}, c.conditions...), " and ")
}

// addTo adds the query's conditions on outbox row o. It skips the columns for which seen is true, because the caller
// filters those.
func (q *Query) addTo(c *clauses, seen func(column string) bool) {
	for _, v := range []struct {
		column string
		values []string
	}{{"status", q.Statuses}, {"consumer", q.Consumers}, {"event_type", q.Types}, {"aggregate_type", q.AggregateTypes},
		{"aggregate_id", listOf(q.AggregateID)}, {"idempotency_key", listOf(q.IdempotencyKey)}, {"trace_id", listOf(q.TraceID)}} {
		if len(v.values) > 0 && !seen(v.column) {
			c.add("o."+v.column+" = any($%d)", v.values)
		}
	}
	if len(q.States) > 0 {
		c.add(q.stateOfRow(c)+" = any($%d)", q.States)
	}
	if q.Tenant != "" {
		c.add(tenant.OfSQL("o.headers")+" = $%d", q.Tenant)
	}
	if q.hidesConsumer() {
		c.add(taps.NotSourceOrOn("o.consumer", "$%[1]d"), q.Unsearched)
	}
	if !q.CreatedFrom.IsZero() {
		c.add("o.created_at >= $%d", q.CreatedFrom)
	}
	if !q.CreatedTo.IsZero() {
		c.add("o.created_at < $%d", q.CreatedTo)
	}
	if q.hasWrittenFilter() {
		c.conditions = append(c.conditions, q.isWrittenInPeriod(c))
	}
}

// identifiers returns the query's conditions on row o that have a selective index, or "".
func (q *Query) identifiers(c *clauses) string {
	if q.AggregateID+q.IdempotencyKey+q.TraceID == "" {
		return ""
	}
	of := clauses{args: c.args}
	(&Query{AggregateID: q.AggregateID, IdempotencyKey: q.IdempotencyKey, TraceID: q.TraceID}).addTo(&of, func(string) bool { return false })
	c.args = of.args
	return of.where()
}

// listOf returns a list with one value, or nil for "".
func listOf(value string) []string {
	if value == "" {
		return nil
	}
	return []string{value}
}

package operator

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
)

// A FailureGroup counts the events that failed for the same reason, or were skipped after such a failure.
type FailureGroup struct {
	Fingerprint   string // identifies the group, ignoring Status; see [Query]
	Consumer      string
	EventType     string
	AggregateType string
	Status        string // failed or skipped
	ErrorCode     string
	Error         string    // the message, with an asterisk for each number, id and quoted value
	Total         int       // number of events
	Retryable     int       // events that have another attempt planned
	Exhausted     int       // events that wait for an operator
	Postponed     int       // Retryable events that wait in their rows: postponed ones, and retries of FairBy or RetryFor
	Planned       int       // Retryable events that are not failing: their handler has last returned [mesh.Postpone]
	Replaced      int       // skipped events that cannot be replayed, because of [Operator.Replace]; see [GroupFilter]
	FirstSeenAt   time.Time // the first failure of an event that is in the group now
	LastSeenAt    time.Time
	NextRetryAt   *time.Time // the earliest planned retry
	Sample        string     // id of the newest event of the largest variant
	VariantCount  int

	variants [errorgroup.MaxVariants]FailureVariant // an array keeps groups comparable
}

// Variants returns the ten largest variants, the largest first.
func (g *FailureGroup) Variants() []FailureVariant {
	return g.variants[:min(g.VariantCount, len(g.variants))]
}

// A FailureVariant is the events of a group whose errors have the same HTTP, SMTP, SQLSTATE and gRPC codes.
type FailureVariant = meshtype.FailureVariant

// A GroupFilter selects failure groups; fields that are set must all match.
type GroupFilter struct {
	Consumer, EventType, AggregateType string
	// ErrorText and Unsearched filter as in [Query]. A group counts only the events that match.
	ErrorText, Unsearched string
	Hidden                *regexp.Regexp // the part of an error that ErrorText may not search; see [Query]
	// Among, unless it is nil, limits the result to these consumers. It is a pointer, so that filters stay comparable.
	Among *[]string
	// CountReplaced sets Replaced in the smallest groups of skipped events, up to 2,000 events in all.
	CountReplaced bool
}

// GroupsMost is the maximum number of groups that [Schema.FailureGroups] returns.
const GroupsMost = 1000

// largestVariants unpacks g.variants. It runs only for the listed groups, because there may be as many groups as
// failures.
var largestVariants = fmt.Sprintf(`
	select (array_agg(t.seq order by t.total desc, t.variant))[1] as seq,
		json_agg(json_build_object('Key', t.variant, 'Total', t.total, 'Retryable', t.retryable, 'Sample', s.id, 'Error', left(s.error_message, %d))
			order by t.total desc, t.variant) as list
	from (
		select g.variants[i][1] as seq, g.variants[i][2] as total, g.variants[i][3] as retryable,
			(select variant from {{schema}}.failure where seq = g.variants[i][1]) as variant
		from generate_subscripts(g.variants, 1) i order by total desc, variant limit %d
	) t, lateral (select id, error_message from {{schema}}.outbox s where s.seq = t.seq offset 0) s`, errorgroup.SampleLength, errorgroup.MaxVariants)

// FailureGroups groups the events that are now failed or skipped by consumer, type, aggregate type, status and error.
// Groups with the most exhausted events come first, then the largest. more reports that there are more than
// [GroupsMost] groups.
func (s Schema) FailureGroups(ctx context.Context, db SnapshotBeginner, f GroupFilter) (groups []FailureGroup, more bool, err error) {
	groups, err = groupFailures(ctx, s, db, f, `
		select g.fingerprint, f.consumer, f.event_type, f.aggregate_type, g.skipped, f.error_code, {{schema}}.error_pattern(coalesce(o.error_message, '')),
			g.total, g.retryable, g.postponed, g.planned, g.first_failed_at, g.failed_at, g.next_retry_at, o.id::text, cardinality(g.variants) / 3, v.list
		from (select * from g order by case when skipped then 0 else total - retryable end desc, total desc, fingerprint, skipped limit 1001) g,
			{{schema}}.failure f, lateral (`+largestVariants+`) v, lateral (select id, error_message from {{schema}}.outbox o where o.seq = v.seq offset 0) o
		where f.seq = g.seq
		order by case when g.skipped then 0 else total - retryable end desc, total desc, g.fingerprint, g.skipped`)
	if len(groups) > GroupsMost {
		return groups[:GroupsMost], true, err
	}
	return groups, false, err
}

// FailureSummary is [Schema.FailureGroups] without grouping by error. Fingerprint, ErrorCode, Error, Sample and
// Variants are empty.
func (s Schema) FailureSummary(ctx context.Context, db SnapshotBeginner, f GroupFilter) ([]FailureGroup, error) {
	return groupFailures(ctx, s, db, f, `
		select 0::bigint, f.consumer, f.event_type, f.aggregate_type, g.skipped, '', '', sum(g.total)::bigint, sum(g.retryable)::bigint, sum(g.postponed)::bigint,
			sum(g.planned)::bigint, min(g.first_failed_at), max(g.failed_at), min(g.next_retry_at), '', 0, null::json
		from g join {{schema}}.failure f on f.seq = g.seq group by f.consumer, f.event_type, f.aggregate_type, g.skipped
		order by f.consumer, f.event_type, f.aggregate_type, g.skipped`)
}

func groupFailures(ctx context.Context, s Schema, db SnapshotBeginner, f GroupFilter, query string) (groups []FailureGroup, err error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	q := Query{Consumers: listOf(f.Consumer), Types: listOf(f.EventType), AggregateTypes: listOf(f.AggregateType), ErrorText: f.ErrorText, Unsearched: f.Unsearched, Hidden: f.Hidden}
	if err := q.check(); err != nil {
		return nil, err
	}
	var c clauses
	q.addFailures(&c)
	if f.Among != nil {
		c.add("f.consumer = any($%d)", *f.Among)
	}
	err = pgx.BeginTxFunc(ctx, db, readcommitted.Snapshot, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `select set_config('jit', 'off', true), set_config('max_parallel_workers_per_gather', '0', true), set_config('statement_timeout', '5s', true)`); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, s.SQL(`
			with v as materialized (
				select fingerprint, skipped, variant, count(*) as total, count(next_retry_at) as retryable, count(*) filter (where postponed) as postponed,
					count(*) filter (where planned) as planned,
					min(first_failed_at) as first_failed_at, max(failed_at) as failed_at, min(next_retry_at) as next_retry_at, max(seq) as seq
				from {{schema}}.failure f where `+c.where()+` group by fingerprint, skipped, variant
			), g as materialized (
				select fingerprint, skipped, sum(total)::bigint as total, sum(retryable)::bigint as retryable, sum(postponed)::bigint as postponed,
					min(first_failed_at) as first_failed_at, max(failed_at) as failed_at, min(next_retry_at) as next_retry_at, max(seq) as seq,
					sum(planned)::bigint as planned, array_agg(array[seq, total, retryable]) as variants
				from v group by fingerprint, skipped
			)`+query), c.args...)
		if err != nil {
			return err
		}
		groups, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (g FailureGroup, err error) {
			var fingerprint int64
			var skipped bool
			var variants []FailureVariant
			err = row.Scan(&fingerprint, &g.Consumer, &g.EventType, &g.AggregateType, &skipped, &g.ErrorCode, &g.Error,
				&g.Total, &g.Retryable, &g.Postponed, &g.Planned, &g.FirstSeenAt, &g.LastSeenAt, &g.NextRetryAt, &g.Sample, &g.VariantCount, &variants)
			copy(g.variants[:], variants)
			if fingerprint != 0 {
				g.Fingerprint = fmt.Sprintf("%016x", uint64(fingerprint))
			}
			g.Status = store.StatusFailed
			g.Exhausted = g.Total - g.Retryable
			if skipped {
				g.Status = store.StatusSkipped
				g.Exhausted = 0
			}
			return g, err
		})
		if err != nil || !f.CountReplaced {
			return err
		}
		return countReplaced(ctx, s, tx, q, groups)
	})
	if err != nil {
		return nil, fmt.Errorf("outbox: group failed events: %w", err)
	}
	return groups, nil
}

// maxReplacedLookups bounds the outbox rows that countReplaced reads, since a bulk job may have skipped millions.
const maxReplacedLookups = 2000

func countReplaced(ctx context.Context, s Schema, tx pgx.Tx, q Query, groups []FailureGroup) error {
	var skipped []*FailureGroup
	for i := range groups {
		if g := &groups[i]; g.Status == store.StatusSkipped && g.Fingerprint != "" {
			skipped = append(skipped, g)
		}
	}
	slices.SortFunc(skipped, func(a, b *FailureGroup) int { return a.Total - b.Total })
	counted, lookups := map[string]*FailureGroup{}, 0
	for _, g := range skipped {
		lookups += g.Total
		if lookups <= maxReplacedLookups {
			counted[g.Fingerprint] = g
			q.Fingerprints = append(q.Fingerprints, g.Fingerprint)
		}
	}
	if len(counted) == 0 {
		return nil
	}
	var c clauses
	q.addFailures(&c)
	rows, _ := tx.Query(ctx, s.SQL(`
		select lpad(to_hex(f.fingerprint), 16, '0'), o.id::text, o.duplicate_of
		from {{schema}}.failure f, lateral (select id, duplicate_of from {{schema}}.outbox o where o.seq = f.seq offset 0) o
		where f.skipped and o.duplicate_of is not null and `+c.where()), c.args...) // ForEachRow returns the error
	var fingerprint string
	var r store.Row
	_, err := pgx.ForEachRow(rows, []any{&fingerprint, &r.ID, &r.DuplicateOf}, func() error {
		if r.ReplacedBy() != "" {
			counted[fingerprint].Replaced++
		}
		return nil
	})
	return err
}

// PostponedSince returns the rows among seqs whose handlers have postponed them, by [store.Row].Seq. Such a row has the status
// failed, although its last run was no failure. The time is that of its first postponement, or of an earlier failure.
func (s Schema) PostponedSince(ctx context.Context, db Querier, seqs []int64) (map[int64]time.Time, error) {
	waits, err := s.Waits(ctx, db, seqs)
	if waits == nil {
		return nil, err
	}
	since := map[int64]time.Time{}
	for seq, w := range waits {
		if w.Kind.IsPlanned() {
			since[seq] = w.Since
		}
	}
	return since, nil
}

package charts

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

// Retention is how long the figures are kept. At one row a minute, that is 10,080 rows.
const Retention = 7 * 24 * time.Hour

// Failures counts the failing events at one time.
type Failures struct {
	Retrying, Exhausted int
	Failing             int // the retrying events that are not postponed
}

// A Point holds the figures of the period that starts at At.
type Point struct {
	At       time.Time
	Failures *Failures // the period's highest counts; nil if unknown
	Latency  Histogram
}

func (p *Point) merge(other Point) (changed bool) {
	p.Latency.merge(other.Latency)
	if peak := other.Failures; peak != nil {
		if p.Failures != nil {
			peak = &Failures{max(peak.Retrying, p.Failures.Retrying), max(peak.Exhausted, p.Failures.Exhausted), max(peak.Failing, p.Failures.Failing)}
		}
		changed = p.Failures == nil || *peak != *p.Failures
		p.Failures = peak
	}
	return changed || len(other.Latency) > 0
}

// A Mark is an operator's action, shown on a chart's time axis.
type Mark struct {
	At           time.Time
	Kind         string // replay, pause or resume
	Subscription string // the paused or resumed subscription; "" for a replay
}

// A Store reads and writes the tables chart_minute and chart_mark. Methods are safe for concurrent use.
type Store struct {
	DB     readcommitted.DB
	Schema outbox.Schema
}

// save merges a minute's figures with those of other servers. All servers sample the same events, so the larger
// histogram is kept instead of the sum.
func (s Store) save(ctx context.Context, p Point) error {
	var retrying, exhausted, failing *int
	if f := p.Failures; f != nil {
		retrying, exhausted, failing = &f.Retrying, &f.Exhausted, &f.Failing
	}
	_, err := s.DB.Exec(ctx, s.Schema.SQL(`
		insert into {{schema}}.chart_minute as m (minute, retrying, exhausted, handled, latency, failing) values ($1, $2, $3, $4, coalesce($5::bigint[], '{}'), $6)
		on conflict (minute) do update
		set retrying = greatest(m.retrying, excluded.retrying), exhausted = greatest(m.exhausted, excluded.exhausted), failing = greatest(m.failing, excluded.failing),
			handled = greatest(m.handled, excluded.handled), latency = case when excluded.handled > m.handled then excluded.latency else m.latency end`),
		p.At, retrying, exhausted, p.Latency.Count(), []int64(p.Latency), failing)
	if err != nil {
		return fmt.Errorf("charts: store a minute: %w", err)
	}
	return nil
}

func (s Store) purge(ctx context.Context, now time.Time) error {
	_, err := s.DB.Exec(ctx, s.Schema.SQL(`
		with marks as (delete from {{schema}}.chart_mark where minute < $1)
		delete from {{schema}}.chart_minute where minute < $1`), now.Add(-Retention))
	if err != nil {
		return fmt.Errorf("charts: purge old minutes: %w", err)
	}
	return nil
}

// Points returns one point for each step that has samples, starting at from, oldest first.
func (s Store) Points(ctx context.Context, from time.Time, step time.Duration) (points []Point, err error) {
	rows, err := s.DB.Query(ctx, s.Schema.SQL(`
		select minute, retrying, exhausted, coalesce(failing, retrying, 0), latency from {{schema}}.chart_minute where minute >= $1 order by minute`), from)
	if err != nil {
		return nil, fmt.Errorf("charts: read the minutes: %w", err)
	}
	var minute time.Time
	var retrying, exhausted *int
	var failing int
	var latency []int64
	_, err = pgx.ForEachRow(rows, []any{&minute, &retrying, &exhausted, &failing, &latency}, func() error {
		if at := minute.Truncate(step).UTC(); len(points) == 0 || !points[len(points)-1].At.Equal(at) {
			points = append(points, Point{At: at})
		}
		p := Point{Latency: latency}
		if retrying != nil && exhausted != nil {
			p.Failures = &Failures{*retrying, *exhausted, failing}
		}
		points[len(points)-1].merge(p)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("charts: read the minutes: %w", err)
	}
	return points, nil
}

// AddMarks stores marks, one for each minute, kind and subscription. Storing a mark again changes nothing.
func (s Store) AddMarks(ctx context.Context, marks []Mark) error {
	if len(marks) == 0 {
		return nil
	}
	var times []time.Time
	var kinds, subscriptions []string
	for _, m := range marks {
		times = append(times, m.At)
		kinds = append(kinds, m.Kind)
		subscriptions = append(subscriptions, m.Subscription)
	}
	_, err := s.DB.Exec(ctx, s.Schema.SQL(`
		insert into {{schema}}.chart_mark (minute, kind, subscription, at)
		select date_trunc('minute', at), kind, subscription, min(at) from unnest($1::timestamptz[], $2::text[], $3::text[]) m (at, kind, subscription)
		group by 1, 2, 3 order by 1, 2, 3 on conflict do nothing`), times, kinds, subscriptions)
	if err != nil {
		return fmt.Errorf("charts: store marks: %w", err)
	}
	return nil
}

// maxMarks limits the marks that Marks returns. A chart has no room for more.
const maxMarks = 200

// Marks returns the latest marks since from, one for each step, kind and subscription, the oldest first.
func (s Store) Marks(ctx context.Context, from time.Time, step time.Duration) ([]Mark, error) {
	rows, err := s.DB.Query(ctx, s.Schema.SQL(`
		select * from (
			select min(at) as at, kind, subscription from {{schema}}.chart_mark where minute >= $1
			group by extract(epoch from minute)::bigint / $2::bigint, kind, subscription order by 1 desc limit $3) latest
		order by at`), from, int64(step.Seconds()), maxMarks)
	var marks []Mark
	if err == nil {
		marks, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Mark])
	}
	if err != nil {
		return nil, fmt.Errorf("charts: read the marks: %w", err)
	}
	return marks, nil
}

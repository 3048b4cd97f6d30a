package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/obs/measure"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Snapshot holds the results and conditions of RunSnapshot. Scripts read the JSON keys.
type Snapshot struct {
	Rate     int     `json:"rate_per_s" about:"of written events, and the same of published ones; one to a transaction"`
	Interval float64 `json:"interval_s" about:"of each line"`
	Conditions
	Each []SnapshotInterval `json:"each"`
}

// A SnapshotInterval holds the figures of the written or the published events of one interval.
type SnapshotInterval struct {
	Interval   int     `json:"interval"`
	Events     string  `json:"events"`
	Write      float64 `json:"write_p50_ms"` // the statement, without its commit
	Pages      int     `json:"write_pages"`  // that the SQL function reads at the interval's end
	LatencyP50 float64 `json:"latency_p50_ms"`
	LatencyP99 float64 `json:"latency_p99_ms"`
}

// RunSnapshot measures writes and deliveries while one snapshot stays open, as during pg_dump. It needs Rate, Duration
// and Interval.
func RunSnapshot(ctx context.Context, cfg Config) (Snapshot, error) {
	b := newBench(cfg)
	r := Snapshot{Rate: cfg.Rate, Interval: cfg.Interval.Seconds()}
	if err := b.measure(ctx, step{"snapshot", r.measure}); err != nil {
		return Snapshot{}, err
	}
	r.Conditions = b.result.Conditions
	return r, nil
}

// A snapshotLoad is the written or the published events of RunSnapshot.
type snapshotLoad struct {
	*phase
	name, consumer string
	call           string // of the SQL function that does the same
	watch          *stopwatch
	writes         []time.Duration
}

func (r *Snapshot) measure(ctx context.Context, p *phase) error {
	const subscriber = consumer + "-subscriber"
	intervals, perInterval := int(p.Duration/p.Interval), int(p.Interval.Seconds()*float64(p.Rate))
	loads := []*snapshotLoad{
		{name: "written", consumer: consumer, call: `write('` + consumer + `', '` + busyType + `', 'order', '1', '{}')`},
		{name: "published", consumer: subscriber, call: `publish('` + busyType + `', 'order', '1', '{}')`},
	}
	for _, l := range loads {
		l.phase = p
		l.watch = newStopwatch(intervals * perInterval)
		l.writes = make([]time.Duration, intervals*perInterval)
	}
	stop, err := p.runMesh(ctx, func(m *mesh.Mesh) {
		for _, l := range loads {
			m.Handle(mesh.Handle(mesh.RawRoute(l.consumer, mesh.AnyType), l.watch.handle))
		}
	})
	if err != nil {
		return err
	}
	p.stops = append(p.stops, stop)
	if err := errors.Join(p.awaitPull(ctx, consumer), p.awaitPull(ctx, subscriber), p.subscribe(ctx, []string{subscriber}, toBusyType, time.Time{})); err != nil {
		return err
	}
	if err := errors.Join(p.startRelay(ctx), p.awaitSubscribers(ctx, 1)); err != nil {
		return err
	}
	held, err := p.pool.BeginTx(ctx, pgx.TxOptions{BeginQuery: "begin isolation level repeatable read read only; select 1"})
	if err != nil {
		return fmt.Errorf("open a snapshot: %w", err)
	}
	defer held.Rollback(context.WithoutCancel(ctx))

	for i := range intervals {
		from, to := i*perInterval, (i+1)*perInterval
		group, writing := errgroup.WithContext(ctx)
		for _, l := range loads {
			group.Go(func() error { return l.write(writing, from, to) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
		for _, l := range loads {
			line, err := l.report(ctx, from, to)
			if err != nil {
				return err
			}
			line.Interval = i + 1
			r.Each = append(r.Each, line)
			p.logf("%+v", line)
		}
	}
	return nil
}

// write commits the events [from, to) at Rate.
func (l *snapshotLoad) write(ctx context.Context, from, to int) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(insertConnections / 2)
	began := time.Now()
	for i := from; i < to && retry.Sleep(ctx, time.Duration(i-from)*time.Second/time.Duration(l.Rate)-time.Since(began)) == nil; i++ {
		group.Go(func() error {
			e := l.event(l.name, i)
			err := pgx.BeginFunc(ctx, l.service.pool, func(tx pgx.Tx) (err error) {
				defer func(began time.Time) { l.writes[i] = time.Since(began) }(time.Now())
				if l.consumer == consumer {
					_, err = outbox.New(nil).WithSchema(l.Schema).Write(ctx, tx, e)
					return err
				}
				e.Consumer = ""
				_, err = outbox.New(nil).WithSchema(l.Schema).Publish(ctx, tx, e)
				return err
			})
			l.watch.committed[i].Store(int64(time.Since(l.watch.base)))
			return err
		})
	}
	return group.Wait()
}

// report waits until the events [from, to) are handled, and returns their figures.
func (l *snapshotLoad) report(ctx context.Context, from, to int) (SnapshotInterval, error) {
	err := await(ctx, l.name+" events to be handled", 10*time.Millisecond, func() (int, error) {
		left, err := l.watch.unhandled()
		return left - (len(l.writes) - to), err
	})
	if err != nil {
		return SnapshotInterval{}, err
	}
	ms := func(sorted []time.Duration, p int) float64 {
		return round(measure.Milliseconds(percentile(sorted, p)), 3)
	}
	latencies := l.watch.latencies(from, to)
	pages, err := l.pagesOfAWrite(ctx)
	return SnapshotInterval{Events: l.name, Write: ms(slices.Sorted(slices.Values(l.writes[from:to])), 50), Pages: pages,
		LatencyP50: ms(latencies, 50), LatencyP99: ms(latencies, 99)}, err
}

// pagesOfAWrite calls the SQL function twice and rolls back. The first call also reads the catalog.
func (l *snapshotLoad) pagesOfAWrite(ctx context.Context) (int, error) {
	tx, err := l.pool.Begin(ctx)
	if err != nil {
		return 0, fmt.Errorf("count pages: %w", err)
	}
	defer tx.Rollback(ctx)
	var plans []struct {
		Plan struct {
			Hit  int `json:"Shared Hit Blocks"`
			Read int `json:"Shared Read Blocks"`
		}
	}
	for range 2 {
		if err := tx.QueryRow(ctx, l.schemaSQL(`explain (analyze, buffers, format json) select {{schema}}.`+l.call)).Scan(&plans); err != nil {
			return 0, fmt.Errorf("count pages: %w", err)
		}
	}
	return plans[0].Plan.Hit + plans[0].Plan.Read, nil
}

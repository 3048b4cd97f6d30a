package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/bench/cputime"
	"jetmesh/internal/obs/measure"
)

const batch = 500 // events per transaction when writing a backlog

// latencyEvents returns how many events the latency measurement writes: one second of warm-up and five measured
// seconds.
func (r *run) latencyEvents() int { return 6 * r.rate }

// A peer is a library under test, which delivers events from a transaction to a consumer.
type peer interface {
	// write adds the events numbered [from, to) to a transaction.
	write(ctx context.Context, tx pgx.Tx, from, to int) error
	// run delivers committed events until ctx ends, and reports each arrival to w.
	run(ctx context.Context, w *stopwatch) error
}

// measure measures a peer's throughput on a backlog, then its latency on single events. It does not analyze the tables
// in between: the backlog's statistics mislead Postgres once the backlog is gone, which more than doubled River's
// median latency.
func (r *run) measure(ctx context.Context, p peer) (figures, error) {
	for from := 0; from < r.events; from += batch {
		if err := r.commit(ctx, p, from, min(from+batch, r.events)); err != nil {
			return figures{}, err
		}
	}
	deliveries := r.events * r.subscribers
	cpuBefore, err := r.cpuTime()
	if err != nil {
		return figures{}, err
	}
	var cpuAfter time.Duration
	w := newStopwatch(deliveries + r.latencyEvents())
	group, ctx := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(ctx)
	group.Go(func() error {
		err := p.run(running, w)
		if err == nil && running.Err() == nil {
			err = errors.New("ended by itself")
		}
		return err
	})
	group.Go(func() (err error) {
		defer stop()
		if err := w.await(ctx, deliveries); err != nil {
			return err
		}
		if cpuAfter, err = r.cpuTime(); err != nil || r.rate == 0 {
			return err
		}
		if err := r.writeOnSchedule(ctx, p, w); err != nil {
			return err
		}
		return w.await(ctx, r.events+r.latencyEvents())
	})
	if err := group.Wait(); err != nil {
		return figures{}, err
	}
	f := figures{PerSecond: perSecond(r.events, w.last(deliveries))}
	f.CPU = float64((cpuAfter - cpuBefore).Microseconds()) / float64(r.events)
	if latencies := w.latencies(deliveries + r.rate); len(latencies) > 0 {
		f.P50 = measure.Milliseconds(percentile(latencies, 50))
		f.P99 = measure.Milliseconds(percentile(latencies, 99))
	}
	return f, nil
}

// cpuTime returns the CPU time of Postgres and of this process, which includes NATS.
func (r *run) cpuTime() (time.Duration, error) {
	database, err := cputime.Of(r.postgres)
	return database + cputime.Own(), err
}

// writeOnSchedule commits the latency events at r.rate, and fails if it reaches less than 90 % of that rate. It uses
// one writer, because Postgres serializes commits that notify, as River's do.
func (r *run) writeOnSchedule(ctx context.Context, p peer, w *stopwatch) error {
	began := time.Now()
	for i := range r.latencyEvents() {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(r.rate))))
		number := r.events + i
		if err := r.commit(ctx, p, number, number+1); err != nil {
			return err
		}
		w.committed[number] = time.Since(w.started)
	}
	if reached := perSecond(r.latencyEvents(), time.Since(began)); reached < 0.9*float64(r.rate) {
		return fmt.Errorf("this machine commits %.0f events per second, not %d, so latencies would be those of a queue: let nothing else run on it, or lower -rate", reached, r.rate)
	}
	return nil
}

// commit writes events in one transaction.
func (r *run) commit(ctx context.Context, p peer, from, to int) error {
	err := pgx.BeginFunc(ctx, r.pool, func(tx pgx.Tx) error { return p.write(ctx, tx, from, to) })
	if err != nil {
		return fmt.Errorf("write events: %w", err)
	}
	return nil
}

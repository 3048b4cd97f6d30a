package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/obs/measure"
)

const batch = 500 // events of a transaction, in a backlog

// single is the number of events that are written one by one: a second of warm-up, and five that count.
func (r *run) single() int { return 6 * r.rate }

// A peer carries events from a transaction to a consumer.
type peer interface {
	// write adds events, those numbered from one to before another, to a transaction.
	write(ctx context.Context, tx pgx.Tx, from, to int) error
	// run passes on what is committed, and tells the stopwatch of each event that arrives, until ctx ends.
	run(ctx context.Context, w *stopwatch) error
}

// measure takes a peer's figures: those of a backlog, then those of single events. The tables are not analyzed in between: once the
// backlog is gone, its statistics mislead Postgres, and River's median latency was more than twice as high.
func (r *run) measure(ctx context.Context, p peer) (figures, error) {
	for from := 0; from < r.events; from += batch {
		if err := r.commit(ctx, p, from, min(from+batch, r.events)); err != nil {
			return figures{}, err
		}
	}
	w := newStopwatch(r.events + r.single())
	group, ctx := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(ctx)
	group.Go(func() error {
		err := p.run(running, w)
		if err == nil && running.Err() == nil {
			err = errors.New("ended by itself")
		}
		return err
	})
	group.Go(func() error {
		defer stop()
		if err := w.await(ctx, r.events); err != nil {
			return err
		}
		if err := r.writeOnSchedule(ctx, p, w); err != nil {
			return err
		}
		return w.await(ctx, r.events+r.single())
	})
	if err := group.Wait(); err != nil {
		return figures{}, err
	}
	latencies := w.latencies(r.events + r.rate)
	return figures{
		PerSecond: perSecond(r.events, w.last(r.events)),
		P50:       measure.Milliseconds(percentile(latencies, 50)),
		P99:       measure.Milliseconds(percentile(latencies, 99)),
	}, nil
}

// writeOnSchedule commits the events after the backlog, each when it is due, or reports that it could not. They are written one
// after the other: commits that notify, as River's do, wait for each other.
func (r *run) writeOnSchedule(ctx context.Context, p peer, w *stopwatch) error {
	began := time.Now()
	for i := range r.single() {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(r.rate))))
		number := r.events + i
		if err := r.commit(ctx, p, number, number+1); err != nil {
			return err
		}
		w.setOut[number] = time.Since(w.started)
	}
	if reached := perSecond(r.single(), time.Since(began)); reached < 0.9*float64(r.rate) {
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

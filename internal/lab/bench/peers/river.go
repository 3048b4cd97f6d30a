package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// job is an event as a River job.
type job struct {
	Number  int             `json:"number"`
	Payload json.RawMessage `json:"payload"`
}

func (job) Kind() string { return "event" }

// riverPeer measures River. It is also the worker for its jobs.
type riverPeer struct {
	river.WorkerDefaults[job]
	*settings
	payload []byte
	client  *river.Client[pgx.Tx]
	watch   *stopwatch // set before the client starts
}

func (r *run) river(ctx context.Context, all *result) error {
	driver, log := riverpgxv5.New(r.pool), errorLog(ctx)
	tables, err := rivermigrate.New(driver, &rivermigrate.Config{Logger: log})
	if err != nil {
		return fmt.Errorf("make the tables: %w", err)
	}
	if _, err := tables.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return fmt.Errorf("make the tables: %w", err)
	}
	p, workers := &riverPeer{settings: &r.settings, payload: r.payload}, river.NewWorkers()
	river.AddWorker(workers, p)
	p.client, err = river.NewClient(driver, &river.Config{
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 2000}}, Workers: workers,
		FetchCooldown: 2 * time.Millisecond, FetchPollInterval: 20 * time.Millisecond, Logger: log, // as in `river bench`
	})
	if err != nil {
		return fmt.Errorf("make the client: %w", err)
	}
	all.River, err = r.measure(ctx, p)
	return err
}

func (p *riverPeer) write(ctx context.Context, tx pgx.Tx, from, to int) error {
	if to == from+1 && p.subscribers == 1 { // a real program would insert a single job this way
		_, err := p.client.InsertTx(ctx, tx, job{Number: from, Payload: p.payload}, nil)
		return err
	}
	var jobs []river.InsertManyParams
	for i := from; i < to; i++ {
		for subscriber := range p.subscribers {
			jobs = append(jobs, river.InsertManyParams{Args: job{Number: subscriber*p.events + i, Payload: p.payload}})
		}
	}
	_, err := p.client.InsertManyFastTx(ctx, tx, jobs)
	return err
}

// Work only records the job's arrival.
func (p *riverPeer) Work(_ context.Context, j *river.Job[job]) error {
	p.watch.arrive(j.Args.Number)
	return nil
}

func (p *riverPeer) run(ctx context.Context, w *stopwatch) error {
	p.watch = w
	if err := p.client.Start(context.WithoutCancel(ctx)); err != nil { // Stop ends the client gracefully, so that it records finished jobs
		return fmt.Errorf("start: %w", err)
	}
	<-ctx.Done()
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err := p.client.Stop(ending); err != nil {
		return fmt.Errorf("stop: %w", err)
	}
	return nil
}

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// riverSettings tune River. A zero duration means River's default.
type riverSettings struct {
	workers        int
	cooldown, poll time.Duration
	plans          string // plan_cache_mode; with auto, Postgres spends much of its time planning River's statements again
}

// riverDefaults leave the cooldown at 100 ms and the poll at 1 s. MaxWorkers has no default; River's README has 100.
var riverDefaults = riverSettings{workers: 100, plans: "auto"}

// A job is an order for one subscriber.
type job struct {
	order
	Subscriber int `json:"subscriber,omitempty"`
}

func (job) Kind() string { return "order" }

// riverWorker commits an order's effect together with the completion of its job.
type riverWorker struct {
	river.WorkerDefaults[job]
	db *pgxpool.Pool
}

func (w *riverWorker) Work(ctx context.Context, j *river.Job[job]) error {
	return pgx.BeginFunc(ctx, w.db, func(tx pgx.Tx) error {
		if err := insertInvoices(ctx, tx, j.Args.Subscriber, j.Args.Number); err != nil {
			return err
		}
		_, err := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, j)
		return err
	})
}

func newRiver(ctx context.Context, on *servers, s settings) (contender, error) {
	driver := riverpgxv5.New(on.library)
	tables, err := rivermigrate.New(driver, &rivermigrate.Config{Logger: errorSlog})
	if err != nil {
		return contender{}, fmt.Errorf("make the tables: %w", err)
	}
	if _, err := tables.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return contender{}, fmt.Errorf("make the tables: %w", err)
	}
	workers := river.NewWorkers()
	river.AddWorker(workers, &riverWorker{db: on.handlers})
	client, err := river.NewClient(driver, &river.Config{
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: s.river.workers}}, Workers: workers,
		FetchCooldown: s.river.cooldown, FetchPollInterval: max(s.river.cooldown, s.river.poll),
		CompletedJobRetentionPeriod: s.retention(), Logger: errorSlog,
	})
	if err != nil {
		return contender{}, fmt.Errorf("make the client: %w", err)
	}
	commit := func(ctx context.Context, o order) error {
		return pgx.BeginFunc(ctx, on.writers, func(tx pgx.Tx) error {
			if err := insertOrder(ctx, tx, o); err != nil {
				return err
			}
			jobs := make([]river.InsertManyParams, s.subscribers)
			for i := range jobs {
				jobs[i].Args = job{o, i}
			}
			_, err := client.InsertManyTx(ctx, tx, jobs) // one statement; InsertTx is this with one job
			return err
		})
	}
	run := func(ctx context.Context) error {
		if err := client.Start(context.WithoutCancel(ctx)); err != nil { // Stop lets running jobs finish
			return fmt.Errorf("start: %w", err)
		}
		<-ctx.Done()
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		return client.Stop(ending)
	}
	return contender{commit, run, `select min(created_at) from river_job`, `select exists (select from river_job where state <> 'completed')`}, nil
}

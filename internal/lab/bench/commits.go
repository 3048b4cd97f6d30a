package bench

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/retry"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// Commits holds the results and conditions of RunCommits. Scripts read the JSON keys.
type Commits struct {
	Lowest      float64 `json:"lowest_ratio" about:"the lowest ratio of all cases"`
	Offered     int     `json:"offered_per_s" about:"transactions, each with a row of the application's"`
	Connections int     `json:"connections" about:"that commit them"`
	Seconds     float64 `json:"seconds" about:"of each case, which starts with sleeping relays and has no warm-up"`
	Conditions
	Each []CommitsCase `json:"each"`
}

// A CommitsCase compares one way of writing with the same transactions without an event.
type CommitsCase struct {
	Case     string  `json:"case"`
	CommitMS float64 `json:"commit_ms"`
	Without  float64 `json:"without_per_s"`
	With     float64 `json:"with_per_s"`
	Ratio    float64 `json:"ratio"`
}

// CommitsPhases lists the phases of RunCommits.
var CommitsPhases = []string{"ways", "outboxes", "killed"}

var commitDelays = []time.Duration{time.Millisecond, 5 * time.Millisecond, 20 * time.Millisecond}

const sharingOutboxes = 10

// RunCommits measures how much an event slows an application whose commits are slow. It needs Rate, Connections,
// Duration and Phases, and a superuser, who may set commit_delay.
func RunCommits(ctx context.Context, cfg Config) (Commits, error) {
	cfg.Databases = 2 * sharingOutboxes // leaves room for their relays' connections
	c := &commits{bench: newBench(cfg)}
	var steps []step
	for _, delay := range commitDelays {
		steps = append(steps, step{"commit_" + delay.String(), func(ctx context.Context, p *phase) error { return c.run(ctx, p, delay) }})
	}
	if err := c.measure(ctx, steps...); err != nil {
		return Commits{}, err
	}
	r := Commits{Lowest: c.cases[0].Ratio, Offered: cfg.Rate, Connections: cfg.Connections, Seconds: cfg.Duration.Seconds(),
		Conditions: c.result.Conditions, Each: c.cases}
	for _, each := range c.cases {
		r.Lowest = min(r.Lowest, each.Ratio)
	}
	return r, nil
}

type commits struct {
	*bench
	cases []CommitsCase
	next  atomic.Int64 // numbers the events of all cases
}

// A writeWay commits the application's row and event i.
type writeWay struct {
	name   string
	commit func(ctx context.Context, s outbox.Schema, i int) error
}

const insertBusinessRow = `insert into public.bench_business default values`

// inTx returns a way that adds to the application's transaction.
func (c *commits) inTx(name string, add func(ctx context.Context, tx pgx.Tx, s outbox.Schema, i int) error) writeWay {
	return writeWay{name, func(ctx context.Context, s outbox.Schema, i int) error {
		fn := func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, insertBusinessRow); err != nil {
				return err
			}
			return add(ctx, tx, s, i)
		}
		if name == "InTx" {
			return outbox.New(c.service.pool).WithSchema(s).InTx(ctx, func(_ context.Context, tx pgx.Tx) error { return fn(tx) })
		}
		return pgx.BeginFunc(ctx, c.service.pool, fn)
	}}
}

// ways lists Write first.
func (c *commits) ways(db *sql.DB) []writeWay {
	write := func(ctx context.Context, tx pgx.Tx, s outbox.Schema, i int) error {
		_, err := outbox.New(nil).WithSchema(s).Write(ctx, tx, c.event("commits", i))
		return err
	}
	bySQL := func(name, statement string) writeWay {
		return c.inTx(name, func(ctx context.Context, tx pgx.Tx, s outbox.Schema, i int) error {
			_, err := tx.Exec(ctx, s.SQL(statement), strconv.Itoa(i), string(c.payload))
			return err
		})
	}
	return []writeWay{
		c.inTx("Write", write),
		c.inTx("InTx", write),
		c.inTx("Publish", func(ctx context.Context, tx pgx.Tx, s outbox.Schema, i int) error {
			e := c.event("commits", i)
			e.Consumer = ""
			_, err := outbox.New(nil).WithSchema(s).Publish(ctx, tx, e)
			return err
		}),
		c.inTx("scheduled", func(ctx context.Context, tx pgx.Tx, s outbox.Schema, i int) error {
			e := c.event("commits", i)
			e.NotBefore = time.Now().Add(time.Second)
			_, err := outbox.New(nil).WithSchema(s).Write(ctx, tx, e)
			return err
		}),
		c.inTx("flow", func(ctx context.Context, tx pgx.Tx, s outbox.Schema, i int) error {
			return flow.New(outbox.New(nil).WithSchema(s), waitingFlow).Start(ctx, tx, strconv.Itoa(i), "")
		}),
		{"WriteSQL", func(ctx context.Context, s outbox.Schema, i int) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			if _, err := tx.ExecContext(ctx, insertBusinessRow); err != nil {
				return err
			}
			if _, err := outbox.NewSQL(db).WithSchema(s).Write(ctx, tx, c.event("commits", i)); err != nil {
				return err
			}
			return tx.Commit()
		}},
		bySQL("mesh.write", `select {{schema}}.write('`+consumer+`', '`+busyType+`', 'order', $1, $2::text)`),
		bySQL("mesh.publish", `select {{schema}}.publish('`+busyType+`', 'order', $1, $2::text)`),
	}
}

// run measures all chosen cases with one commit delay.
func (c *commits) run(ctx context.Context, p *phase, delay time.Duration) error {
	_, err := c.pool.Exec(ctx, fmt.Sprintf(`create table if not exists public.bench_business (id bigint generated always as identity primary key);
		alter database %[1]s set commit_delay = %[2]d; alter database %[1]s set commit_siblings = 0`, c.databaseName, delay.Microseconds()))
	if err != nil {
		return fmt.Errorf("slow down commits: %w", err)
	}
	c.service.pool.Reset() // only new sessions get the settings
	if err := c.warmPool(ctx); err != nil {
		return err
	}
	if err := p.makeDurable(ctx); err != nil {
		return err
	}
	if err := p.startRelay(ctx); err != nil {
		return err
	}
	db := stdlib.OpenDBFromPool(c.service.pool)
	defer db.Close()
	ways, first := c.ways(db), []outbox.Schema{c.Schema}
	without, err := c.offer(ctx, c.inTx("", func(context.Context, pgx.Tx, outbox.Schema, int) error { return nil }), first)
	if err != nil {
		return err
	}
	measure := func(name string, way writeWay, schemas []outbox.Schema, before func()) error {
		if err := c.awaitSleepingRelays(ctx, schemas); err != nil {
			return err
		}
		before()
		with, err := c.offer(ctx, way, schemas)
		c.cases = append(c.cases, CommitsCase{name, delay.Seconds() * 1000, round(without, 0), round(with, 0), round(with/without, 3)})
		c.logf("%s: %.0f commits per second, %.0f without an event", name, with, without)
		return err
	}
	nothing, firstRelay := func() {}, p.relayProcess
	if slices.Contains(c.Phases, "ways") {
		for _, way := range ways {
			if err := measure(way.name, way, first, nothing); err != nil {
				return err
			}
		}
	}
	if slices.Contains(c.Phases, "outboxes") {
		schemas, err := c.startOutboxes(ctx, p, delay)
		if err != nil {
			return err
		}
		if err := measure("Write, ten outboxes", ways[0], schemas, nothing); err != nil {
			return err
		}
	}
	if slices.Contains(c.Phases, "killed") {
		return measure("Write, relay killed", ways[0], first, firstRelay.kill)
	}
	return nil
}

// startOutboxes adds outboxes with relays to the phase's own, and returns all of them.
func (c *commits) startOutboxes(ctx context.Context, p *phase, delay time.Duration) ([]outbox.Schema, error) {
	conn, err := c.pool.Acquire(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to Postgres: %w", err)
	}
	defer conn.Release()
	schemas := []outbox.Schema{c.Schema}
	defer func() { c.Schema = schemas[0] }()
	for len(schemas) < sharingOutboxes {
		c.Schema = outbox.Schema(fmt.Sprintf("bench_%d_%d", delay.Milliseconds(), len(schemas)))
		if err := c.Schema.Migrate(ctx, conn.Conn()); err != nil {
			return nil, err
		}
		if err := p.startRelay(ctx); err != nil {
			return nil, err
		}
		schemas = append(schemas, c.Schema)
	}
	return schemas, nil
}

func (c *commits) awaitSleepingRelays(ctx context.Context, schemas []outbox.Schema) error {
	for _, s := range schemas {
		if err := c.awaitZero(ctx, "the relay to sleep", s.SQL(`select 1 - relay_asleep::int from {{schema}}.meta`)); err != nil {
			return err
		}
	}
	return nil
}

// offer starts each transaction when it is due, or as soon as a connection is free, in the outboxes by turns. It returns
// the commits per second within Duration.
func (c *commits) offer(ctx context.Context, way writeWay, schemas []outbox.Schema) (float64, error) {
	var started, committed atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	began := time.Now()
	for range c.Connections {
		group.Go(func() error {
			for {
				i := int(started.Add(1) - 1)
				due := time.Duration(i) * time.Second / time.Duration(c.Rate)
				if max(due, time.Since(began)) >= c.Duration {
					return nil
				}
				if err := retry.Sleep(ctx, due-time.Since(began)); err != nil {
					return err
				}
				if err := way.commit(ctx, schemas[i%len(schemas)], int(c.next.Add(1))); err != nil {
					return fmt.Errorf("commit with %s: %w", way.name, err)
				}
				if time.Since(began) <= c.Duration {
					committed.Add(1)
				}
			}
		})
	}
	err := group.Wait()
	return perSecond(int(committed.Load()), c.Duration), err
}

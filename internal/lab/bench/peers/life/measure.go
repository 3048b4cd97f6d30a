package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/internal/lab/bench/peers/orders"
	"jetmesh/internal/obs/measure"
)

// A measurement takes one contender through the warm-up and its stages.
type measurement struct {
	settings
	entry     entry
	contender contender
	on        servers
	load      load

	began time.Time
}

// measureLife warms up one contender on servers of its own, and then runs the stages.
func measureLife(ctx context.Context, s settings, e entry, stages func(*measurement, context.Context) (result, error)) (r result, err error) {
	s = e.apply(s)
	m := &measurement{settings: s, entry: e}
	defer func() { err = errors.Join(err, m.on.stop()) }()
	m.on.report = m.load.committed
	if err := m.on.start(ctx, s, e); err != nil {
		return result{}, err
	}
	c, err := e.build(ctx, &m.on, s)
	if err != nil {
		return result{}, err
	}
	m.contender = c
	m.load.commit = c.commit
	m.load.orders = orders.OfSize(e.payload)
	m.load.maxP99 = s.maxP99
	m.load.writers = s.writers
	m.load.arrivals = arrivalsByName[s.arrivals]
	m.load.seed = s.seed
	m.load.reports = e.subscribers
	if e.workflow {
		m.load.reports = 1
	}
	group, working := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(working)
	group.Go(func() error {
		err := c.run(running)
		if err == nil && running.Err() == nil {
			err = errors.New("ended by itself")
		}
		return err
	})
	group.Go(func() (err error) {
		defer stop()
		if err := m.warmUp(working); err != nil {
			return err
		}
		if r, err = stages(m, working); err != nil {
			return err
		}
		age := `select coalesce(extract(epoch from now() - (` + c.oldest + `)), 0)::int`
		return m.on.library.QueryRow(working, age).Scan(&r.OldestSeconds)
	})
	if err := group.Wait(); err != nil {
		return result{}, err
	}
	return r, checkEffects(ctx, m.on.library, m.load.written, s.subscribers)
}

func (m *measurement) warmUp(ctx context.Context) (err error) {
	m.began = time.Now()
	// A low rate would leave connections to be opened by the first burst.
	if _, err := m.load.run(ctx, max(m.entry.rate, 100), 1500*time.Millisecond, false); err != nil {
		return err
	}
	// A database in use has statistics, but autovacuum first analyzes these tables a minute later.
	if _, err := m.on.library.Exec(ctx, `analyze`); err != nil {
		return fmt.Errorf("analyze the tables: %w", err)
	}
	// Postgres now plans all statements again, which must not count.
	twentyEvents := 20 * time.Second / time.Duration(m.entry.rate)
	_, err = m.load.run(ctx, m.entry.rate, max(twentyEvents, 500*time.Millisecond), false)
	return err
}

// profile starts a CPU profile in a new file.
func (m *measurement) profile() (stop func(), err error) {
	if err := os.MkdirAll(m.profiles, 0o755); err != nil {
		return nil, err
	}
	file, err := os.Create(filepath.Join(m.profiles, m.entry.name+"-"+time.Now().Format("150405")+".pprof"))
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(file); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return func() {
		pprof.StopCPUProfile()
		file.Close()
	}, nil
}

// tryToHold runs a stage, and returns its figures.
func (m *measurement) tryToHold(ctx context.Context, rate int, length time.Duration, giveUp bool) (r result, err error) {
	if m.profiles != "" {
		stop, err := m.profile()
		if err != nil {
			return r, err
		}
		defer stop()
	}
	report := func(int64) error { return nil }
	if m.statements {
		if report, err = m.on.countStatements(ctx); err != nil {
			return r, fmt.Errorf("count statements: %w", err)
		}
	}
	before, err := m.on.usage(ctx)
	if err != nil {
		return r, err
	}
	o, err := m.stage(ctx, "hold", rate, length, giveUp)
	if err != nil {
		return r, err
	}
	after, err := m.on.usage(ctx)
	if err != nil {
		return r, err
	}
	events := int64(o.events)
	r.Name = m.entry.name
	r.Seconds = length.Seconds()
	r.Rate = rate
	r.Held = o.held
	r.P50 = measure.Milliseconds(o.p50)
	r.P99 = measure.Milliseconds(o.p99)
	r.PostgresCPU = (after.postgres - before.postgres).Microseconds() / events
	r.NATSCPU = (after.nats - before.nats).Microseconds() / events
	r.ProgramCPU = (after.program - before.program).Microseconds() / events
	r.WAL = (after.wal - before.wal) / events
	r.CPU = r.PostgresCPU + r.NATSCPU + r.ProgramCPU
	r.Commits = float64(after.commits-before.commits) / float64(events)
	r.Messages = float64(after.messages-before.messages) / float64(events)
	return r, report(events)
}

// stage runs and logs a stage.
func (m *measurement) stage(ctx context.Context, step string, rate int, length time.Duration, giveUp bool) (outcome, error) {
	o, err := m.load.run(ctx, rate, length, giveUp)
	if err != nil {
		return o, err
	}
	fmt.Fprintf(os.Stderr, "life: %s: %s at %d/s for %.1f s: p50 %.1f ms, p99 %.1f ms\n",
		m.entry.name, step, rate, o.took.Seconds(), measure.Milliseconds(o.p50), measure.Milliseconds(o.p99))
	return o, nil
}

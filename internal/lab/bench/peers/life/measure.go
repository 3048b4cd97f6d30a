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

	"jetmesh/internal/obs/measure"
)

const (
	minRate = 100 // events a second
	warmUp  = 2 * time.Second
)

// A measurement takes one contender through the warm-up, the trials and the hold.
type measurement struct {
	settings
	on     servers
	load   load
	result result

	began                     time.Time
	emptyTables, emptyStreams int64 // bytes before the first event
}

// measureLife measures one contender on servers of its own.
func measureLife(ctx context.Context, s settings, e entry) (_ result, err error) {
	m := &measurement{settings: s, result: result{Name: e.name}}
	defer func() { err = errors.Join(err, m.on.stop()) }()
	planCacheMode := "auto"
	if e.name == "river" { // with auto, Postgres spends much of its time planning River's statements again
		planCacheMode = s.riverPlans
	}
	if err := m.on.start(ctx, s, planCacheMode, commitTracer{m.load.committed}); err != nil {
		return result{}, err
	}
	c, err := contenders[e.name](ctx, &m.on, s)
	if err != nil {
		return result{}, err
	}
	m.load.commit, m.load.writers = c.commit, s.writers
	group, working := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(working)
	group.Go(func() error {
		err := c.run(running)
		if err == nil && running.Err() == nil {
			err = errors.New("ended by itself")
		}
		return err
	})
	group.Go(func() error {
		defer stop()
		if err := m.run(working, e.rate); err != nil {
			return err
		}
		age := `select coalesce(extract(epoch from now() - (` + c.oldest + `)), 0)::int`
		return m.on.library.QueryRow(working, age).Scan(&m.result.OldestSeconds)
	})
	if err := group.Wait(); err != nil {
		return result{}, err
	}
	return m.result, checkEffects(ctx, m.on.library, m.load.written)
}

func (m *measurement) run(ctx context.Context, rate int) (err error) {
	if m.emptyTables, m.emptyStreams, err = m.on.stored(ctx); err != nil {
		return err
	}
	m.began = time.Now()
	if _, err := m.stage(ctx, "warm-up", rate, warmUp, false); err != nil {
		return err
	}
	// A database in use has statistics, but autovacuum first analyzes these tables a minute later.
	if _, err := m.on.library.Exec(ctx, `analyze`); err != nil {
		return fmt.Errorf("analyze the tables: %w", err)
	}
	if m.trial > 0 {
		if m.result.TrialRate, err = m.search(ctx, rate); err != nil {
			return err
		}
		rate = m.result.TrialRate * 9 / 10
	}
	for attempt := 1; ; attempt++ {
		last := attempt == m.attempts || rate < minRate
		if err := m.tryToHold(ctx, rate, !last); err != nil || m.result.Held || last {
			return err
		}
		rate = rate * 9 / 10
	}
}

// search returns the highest rate that holds in a trial.
func (m *measurement) search(ctx context.Context, rate int) (int, error) {
	held, failed := 0, 0
	for held == 0 || failed == 0 || failed*100 > held*105 {
		if rate < minRate {
			return 0, fmt.Errorf("not even %d events a second hold: let nothing else run on this machine", minRate)
		}
		o, err := m.stage(ctx, "trial", rate, m.trial, true)
		if err == nil && !o.held { // one pause of the disk can fail a trial
			o, err = m.stage(ctx, "trial", rate, m.trial, true)
		}
		if err != nil {
			return 0, err
		}
		if o.held {
			held = rate
		} else {
			failed = rate
		}
		switch {
		case failed == 0:
			rate = rate * 6 / 5
		case held == 0:
			rate = rate * 5 / 6
		default:
			rate = (held + failed) / 2
		}
	}
	return held, nil
}

// tryToHold runs the long stage, and puts its figures into the result.
func (m *measurement) tryToHold(ctx context.Context, rate int, giveUp bool) (err error) {
	if m.profiles != "" {
		file, err := os.Create(filepath.Join(m.profiles, m.result.Name+".pprof"))
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	report := func(int64) error { return nil }
	if m.statements {
		if report, err = m.on.countStatements(ctx); err != nil {
			return fmt.Errorf("count statements: %w", err)
		}
	}
	before, err := m.on.usage(ctx)
	if err != nil {
		return err
	}
	o, err := m.stage(ctx, "hold", rate, m.hold, giveUp)
	if err != nil {
		return err
	}
	after, err := m.on.usage(ctx)
	if err != nil {
		return err
	}
	r, events := &m.result, int64(o.events)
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
	return report(events)
}

// stage runs and logs a stage. While nothing can have been purged, it also notes the disk space of an event.
func (m *measurement) stage(ctx context.Context, step string, rate int, length time.Duration, giveUp bool) (outcome, error) {
	o, err := m.load.run(ctx, rate, length, giveUp)
	if err != nil {
		return o, err
	}
	fmt.Fprintf(os.Stderr, "life: %s: %s at %d/s for %.1f s: p50 %.1f ms, p99 %.1f ms\n",
		m.result.Name, step, rate, o.took.Seconds(), measure.Milliseconds(o.p50), measure.Milliseconds(o.p99))
	if time.Since(m.began) >= retention {
		return o, nil
	}
	tables, streams, err := m.on.stored(ctx)
	events := int64(m.load.written)
	m.result.Tables = (tables - m.emptyTables) / events
	m.result.Streams = (streams - m.emptyStreams) / events
	return o, err
}

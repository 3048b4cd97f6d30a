package main

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"time"

	"jetmesh/internal/operator"
	"jetmesh/internal/retry"
)

// A variant is one of the runs that a case compares, with the name of its figure.
type variant struct {
	figure string
	subscriber
	besideOthers bool
}

// compare notes one figure of each variant.
func (b *bench) compare(ctx context.Context, variants []variant, measure func(context.Context, *run, variant) (float64, error)) error {
	if b.backwards {
		slices.Reverse(variants)
	}
	for _, v := range variants {
		err := b.withSubscriber(ctx, v.subscriber, func(ctx context.Context, r *run) error {
			figure, err := measure(ctx, r, v)
			if err == nil {
				b.note(v.figure, figure)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", v.figure, err)
		}
	}
	return nil
}

func (b *bench) hot(ctx context.Context) error {
	inTx := subscriber{transactional: true}
	variants := []variant{
		{figure: "hot_per_s"}, {figure: "hot_beside_per_s", besideOthers: true},
		{figure: "hot_tx_per_s", subscriber: inTx}, {figure: "hot_tx_beside_per_s", subscriber: inTx, besideOthers: true},
	}
	return b.compare(ctx, variants, func(ctx context.Context, r *run, v variant) (float64, error) {
		events := b.events
		if v.transactional {
			events /= 10
		}
		backlog := r.newGroup("hot", 1)
		if err := r.write(ctx, backlog, events); err != nil {
			return 0, err
		}
		if v.besideOthers {
			others := r.newGroup("other", 1<<20)
			r.Programs.Go(func() error { return r.writeSteadily(ctx, others) })
		}
		return r.drain(ctx, backlog)
	})
}

func (b *bench) single(ctx context.Context) error {
	variants := []variant{{figure: "single_cpu_us"}, {figure: "unordered_cpu_us", subscriber: subscriber{unordered: true}}}
	return b.compare(ctx, variants, func(ctx context.Context, r *run, _ variant) (float64, error) {
		backlog := r.newGroup("single", b.events)
		if err := r.write(ctx, backlog, b.events); err != nil {
			return 0, err
		}
		before, err := r.CPU()
		if err != nil {
			return 0, err
		}
		if _, err := r.drain(ctx, backlog); err != nil {
			return 0, err
		}
		if err := r.awaitRows(ctx, `status = 'dispatched'`, b.events, 100*time.Millisecond); err != nil {
			return 0, err
		}
		after, err := r.CPU()
		return float64((after - before).Microseconds()) / float64(b.events), err
	})
}

func (b *bench) processes(ctx context.Context) error {
	variants := []variant{
		{figure: "one_process_per_s", subscriber: subscriber{slow: true}},
		{figure: "three_processes_per_s", subscriber: subscriber{slow: true, processes: 3}},
	}
	return b.compare(ctx, variants, func(ctx context.Context, r *run, _ variant) (float64, error) {
		backlog := r.newGroup("slow", 500)
		if err := r.write(ctx, backlog, b.events/10); err != nil {
			return 0, err
		}
		return r.drain(ctx, backlog)
	})
}

const heldAggregates = 1000

func (b *bench) behindExhausted(ctx context.Context) error {
	return b.withSubscriber(ctx, subscriber{holds: true}, func(ctx context.Context, r *run) error {
		if err := r.StartRelays(ctx); err != nil {
			return err
		}
		if err := b.timeOthers(ctx, r, "others_before_per_s"); err != nil {
			return err
		}
		before := liveHeap()
		blocked := r.newGroup("held", heldAggregates)
		blocked.fails.Store(true)
		if err := r.write(ctx, blocked, heldAggregates+b.held); err != nil {
			return err
		}
		if err := r.awaitRows(ctx, `tracked_status = 'held'`, b.held, time.Second); err != nil {
			return err
		}
		b.note("held_events", float64(b.held))
		b.note("held_mb", (liveHeap()-before)/1e6)
		if err := b.timeOthers(ctx, r, "others_after_per_s"); err != nil {
			return err
		}
		return b.timeReplay(ctx, r, blocked)
	})
}

// timeOthers notes the rate of a few transactions, whose events each have an aggregate of their own.
func (b *bench) timeOthers(ctx context.Context, r *run, figure string) error {
	for i := range 5 {
		others, began := r.newGroup(figure+strconv.Itoa(i), chunk), time.Now()
		if err := r.write(ctx, others, chunk); err != nil {
			return err
		}
		if err := others.await(ctx, chunk); err != nil {
			return err
		}
		b.note(figure, chunk/time.Since(began).Seconds())
	}
	return nil
}

func (b *bench) timeReplay(ctx context.Context, r *run, blocked *group) error {
	m, err := r.Connect()
	if err != nil {
		return err
	}
	var id string
	if err := r.Pool.QueryRow(ctx, `select id::text from mesh.outbox where tracked_status = 'failed' limit 1`).Scan(&id); err != nil {
		return err
	}
	blocked.fails.Store(false)
	began := time.Now()
	if _, err := (operator.Operator{DB: r.Pool, Mesh: m}).Replay(ctx, id, operator.Action{}); err != nil {
		return err
	}
	if err := blocked.await(ctx, 2); err != nil {
		return err
	}
	b.note("replay_s", time.Since(began).Seconds())
	return nil
}

// drain starts the relay, and returns the rate at which a backlog is handled.
func (r *run) drain(ctx context.Context, backlog *group) (perSecond float64, err error) {
	if err := r.StartRelays(ctx); err != nil {
		return 0, err
	}
	err = backlog.await(ctx, backlog.written)
	return backlog.rate(), err
}

func (r *run) awaitRows(ctx context.Context, condition string, want int, pause time.Duration) error {
	for {
		var rows int
		if err := r.Pool.QueryRow(ctx, `select count(*) from mesh.outbox where `+condition).Scan(&rows); err != nil || rows >= want {
			return err
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// liveHeap collects twice, since a sync.Pool keeps its contents through one collection.
func liveHeap() (bytes float64) {
	runtime.GC()
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

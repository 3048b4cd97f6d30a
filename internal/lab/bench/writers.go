package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/retry"
	"jetmesh/outbox"
)

// Writers holds the results and conditions of RunWriters. Scripts read the JSON keys.
type Writers struct {
	Loss        float64 `json:"loss_percent" about:"of never_per_s, when writers wake the relay as they do: the median over the rounds"`
	LossSpread  float64 `json:"loss_spread_percent" about:"half of the rounds lie within about so much of loss_percent"`
	AlwaysLoss  float64 `json:"always_loss_percent" about:"the same if each commit notified: what waking only a sleeping relay avoids"`
	RelayLoss   float64 `json:"relay_loss_percent" about:"of alone_per_s, when a relay works that is never woken: it shares the machine"`
	Asleep      float64 `json:"asleep_percent" about:"of the looks at the flag that found it raised while they notify as they do"`
	Never       float64 `json:"never_per_s" about:"commits of one event each while no writer notifies, the median of the rounds"`
	Mesh        float64 `json:"mesh_per_s" about:"the same while they notify as they do, when the relay sleeps"`
	Always      float64 `json:"always_per_s" about:"the same while they always notify"`
	Alone       float64 `json:"alone_per_s" about:"the same without a relay"`
	Rounds      int     `json:"rounds" about:"in each of which all four are measured, one after the other"`
	Seconds     float64 `json:"seconds" about:"of each, after a warm-up"`
	Connections int     `json:"connections" about:"that commit, each as fast as it can"`
	Conditions
	Each []WritersRound `json:"each"`
}

// WritersRound holds the rates of one round. Each round is reported, because a median hides bimodal results.
type WritersRound struct {
	Round  int     `json:"round"`
	Alone  float64 `json:"alone_per_s"`
	Never  float64 `json:"never_per_s"`
	Mesh   float64 `json:"mesh_per_s"`
	Always float64 `json:"always_per_s"`
}

// RunWriters measures how much throughput writers lose by notifying the relay. It needs Connections, Rounds and
// Duration.
//
// Three variants differ only in the relay_asleep flag that writers read: as the relay sets it, always false, or always
// true. A relay runs in all three, with a durable and no handlers, and does the same work. Otherwise the relay's own
// load would count as the cost of notifying. Each variant starts with a sleeping relay, no backlog and an uncounted
// warm-up.
func RunWriters(ctx context.Context, cfg Config) (Writers, error) {
	b := newBench(cfg)
	w := writers{bench: b, rates: map[wakeUp][]float64{}}
	var steps []step
	for round := range cfg.Rounds {
		steps = append(steps, step{fmt.Sprintf("writers_%d", round+1), func(ctx context.Context, p *phase) error { return w.round(ctx, p, round) }})
	}
	if err := b.measure(ctx, steps...); err != nil {
		return Writers{}, err
	}
	r := Writers{Rounds: cfg.Rounds, Seconds: cfg.Duration.Seconds(), Connections: cfg.Connections, Conditions: b.result.Conditions}
	losses := w.losses(wakeNever, wakeMesh)
	r.Loss = round(median(losses), 2)
	r.LossSpread = round(spread(losses), 2)
	r.AlwaysLoss = round(median(w.losses(wakeNever, wakeAlways)), 2)
	r.RelayLoss = round(median(w.losses(noRelay, wakeNever)), 2)
	r.Asleep = round(100*float64(w.asleepSamples)/float64(w.samples), 1)
	r.Never = round(median(w.rates[wakeNever]), 0)
	r.Mesh = round(median(w.rates[wakeMesh]), 0)
	r.Always = round(median(w.rates[wakeAlways]), 0)
	r.Alone = round(median(w.rates[noRelay]), 0)
	for i := range cfg.Rounds {
		rate := func(wake wakeUp) float64 { return round(w.rates[wake][i], 0) }
		r.Each = append(r.Each, WritersRound{i + 1, rate(noRelay), rate(wakeNever), rate(wakeMesh), rate(wakeAlways)})
	}
	return r, nil
}

// A wakeUp says when writers notify the relay.
type wakeUp string

const (
	noRelay    wakeUp = "alone" // no relay runs, so writers never notify
	wakeNever  wakeUp = "never"
	wakeMesh   wakeUp = "mesh"
	wakeAlways wakeUp = "always"
)

type writers struct {
	*bench
	rates map[wakeUp][]float64 // commits per second in each round

	samples, asleepSamples int // reads of relay_asleep during wakeMesh, and how many found it true
}

// losses returns the throughput lost against a baseline in each round, in percent. It compares within rounds, because
// the machine's speed drifts.
func (w *writers) losses(against, of wakeUp) []float64 {
	var all []float64
	for i, rate := range w.rates[of] {
		all = append(all, 100*(1-rate/w.rates[against][i]))
	}
	return all
}

// spread returns half of the interquartile range.
func spread(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[len(sorted)*3/4] - sorted[len(sorted)/4]) / 2
}

// round measures each variant once. Every second round reverses the order of the variants with a relay.
func (w *writers) round(ctx context.Context, p *phase, number int) error {
	conns := make([]*pgxpool.Conn, w.Connections)
	for i := range conns {
		conn, err := w.service.pool.Acquire(ctx)
		if err != nil {
			return fmt.Errorf("connect to Postgres: %w", err)
		}
		defer conn.Release()
		conns[i] = conn
		if err := w.write(ctx, conn, w.event("warm", i)); err != nil { // prepares the statement
			return err
		}
	}
	written := len(conns)
	measure := func(wake wakeUp) error {
		if err := w.vacuumAndCheckpoint(ctx); err != nil {
			return err
		}
		stopLooking := w.sampleFlag(ctx, wake)
		n, rate, err := w.commitAll(ctx, conns, fmt.Sprintf("%s-%d", wake, number))
		if err := errors.Join(err, stopLooking()); err != nil {
			return err
		}
		written += n
		w.rates[wake] = append(w.rates[wake], rate)
		w.logf("%s: %.0f commits per second", wake, rate)
		return nil
	}
	if err := w.installWakeUpTrigger(ctx); err != nil {
		return err
	}
	if err := measure(noRelay); err != nil {
		return err
	}
	if err := p.makeDurable(ctx); err != nil {
		return err
	}
	if err := p.startRelay(ctx); err != nil {
		return err
	}
	order := []wakeUp{wakeNever, wakeMesh, wakeAlways}
	if number%2 == 1 {
		slices.Reverse(order)
	}
	for _, wake := range order {
		if err := w.awaitIdleRelay(ctx, written); err != nil {
			return err
		}
		if err := w.force(ctx, wake); err != nil {
			return err
		}
		if err := measure(wake); err != nil {
			return err
		}
		if err := w.force(ctx, wakeMesh); err != nil {
			return err
		}
	}
	return nil
}

// writersWarmUp is the uncounted time at the start of each variant. A relay that gets no notification takes up to a
// second to find the first event by polling, and only then competes for the CPU.
const writersWarmUp = 1500 * time.Millisecond

// commitAll commits single events on all connections, for the warm-up plus Duration.
func (w *writers) commitAll(ctx context.Context, conns []*pgxpool.Conn, key string) (n int, rate float64, err error) {
	var next, counted atomic.Int64
	var over atomic.Bool
	var wg sync.WaitGroup
	errs := make([]error, len(conns))
	began := time.Now()
	for i, conn := range conns {
		wg.Go(func() {
			for now := time.Duration(0); now < writersWarmUp+w.Duration && !over.Load(); {
				errs[i] = w.write(ctx, conn, w.event(key, int(next.Add(1)-1)))
				if errs[i] != nil {
					over.Store(true) // stop the other writers
				}
				now = time.Since(began)
				if now > writersWarmUp {
					counted.Add(1)
				}
			}
		})
	}
	wg.Wait()
	took := time.Since(began) - writersWarmUp
	return int(next.Load()), perSecond(int(counted.Load()), took), errors.Join(errs...)
}

// awaitIdleRelay waits until the relay has published and marked all rows, and is asleep.
func (w *writers) awaitIdleRelay(ctx context.Context, written int) error {
	err := await(ctx, "events to be published", 20*time.Millisecond, func() (int, error) {
		events, err := w.events(ctx)
		if err != nil {
			return 0, err
		}
		return written - int(events.CachedInfo().State.Msgs), nil
	})
	if err != nil {
		return err
	}
	if err := w.awaitRows(ctx, outbox.StatusDispatching); err != nil {
		return err
	}
	return w.awaitAsleep(ctx)
}

// forceWakeUp installs a trigger that overrides meta.relay_asleep, the flag that makes writers notify. The trigger
// saves the relay's own value in bench_wake_up, and setting the flag to null reapplies the saved value. The trigger
// sees the latest committed values, because it runs while the meta row is locked.
const forceWakeUp = `
create table {{schema}}.bench_wake_up (forced text not null, asleep boolean not null);
insert into {{schema}}.bench_wake_up select 'mesh', relay_asleep from {{schema}}.meta;
create function {{schema}}.bench_wake_up() returns trigger language plpgsql as $$
begin
	if new.relay_asleep is not null then
		update {{schema}}.bench_wake_up set asleep = new.relay_asleep;
	end if;
	select case forced when 'never' then false when 'always' then true else asleep end into new.relay_asleep from {{schema}}.bench_wake_up;
	return new;
end $$;
create trigger bench_wake_up before update of relay_asleep on {{schema}}.meta for each row execute function {{schema}}.bench_wake_up();`

// installWakeUpTrigger prepares a new outbox for force.
func (w *writers) installWakeUpTrigger(ctx context.Context) error {
	if _, err := w.pool.Exec(ctx, strings.ReplaceAll(forceWakeUp, "{{schema}}", w.quotedSchema())); err != nil {
		return fmt.Errorf("prepare the outbox: %w", err)
	}
	return nil
}

// force sets when writers notify, from the next transaction on.
func (w *writers) force(ctx context.Context, wake wakeUp) error {
	if _, err := w.pool.Exec(ctx, `update `+w.table("bench_wake_up")+` set forced = $1`, string(wake)); err != nil {
		return fmt.Errorf("force the wake-up: %w", err)
	}
	// Use a separate transaction: waiting for the relay's update while holding the lock above would deadlock.
	if _, err := w.pool.Exec(ctx, `update `+w.table("meta")+` set relay_asleep = null`); err != nil {
		return fmt.Errorf("force the wake-up: %w", err)
	}
	return nil
}

// sampleFlag reads relay_asleep periodically until stop is called. It counts the samples only for wakeMesh, but runs
// for all variants so that they have the same load.
func (w *writers) sampleFlag(ctx context.Context, wake wakeUp) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		var asleep bool
		for pause := writersWarmUp; retry.Sleep(ctx, pause) == nil; pause = 50 * time.Millisecond {
			if err := w.pool.QueryRow(ctx, `select relay_asleep from `+w.table("meta")).Scan(&asleep); err != nil {
				if ctx.Err() == nil {
					ended <- fmt.Errorf("read table meta: %w", err)
					return
				}
				break
			}
			if wake == wakeMesh {
				w.samples++
				if asleep {
					w.asleepSamples++
				}
			}
		}
		ended <- nil
	}()
	return func() error {
		cancel()
		return <-ended
	}
}

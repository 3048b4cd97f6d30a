package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/outbox"
)

// Writers is what RunWriters measured, and under which conditions. Scripts read the JSON keys.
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

// WritersRound is one round. Rounds are kept because a median hides bimodal results.
type WritersRound struct {
	Round  int     `json:"round"`
	Alone  float64 `json:"alone_per_s"`
	Never  float64 `json:"never_per_s"`
	Mesh   float64 `json:"mesh_per_s"`
	Always float64 `json:"always_per_s"`
}

// RunWriters measures what writers lose to the mesh's wake-up. It needs Connections, Rounds and Duration.
//
// A relay runs, with a durable and no handlers, whether writers notify or not: without one nobody would say that it sleeps, and its
// own work would be taken for the wake-up's. Only what writers read differs, the flag by which a sleeping relay asks to
// be woken: as the relay sets it, always false, or always true. What the relay itself believes stays its own, so its
// work is the same in all three. Each begins with a relay that sleeps and no backlog, and with a warm-up that does not count.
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
	r.Loss, r.LossSpread = round(median(losses), 2), round(spread(losses), 2)
	r.AlwaysLoss, r.RelayLoss = round(median(w.losses(wakeNever, wakeAlways)), 2), round(median(w.losses(noRelay, wakeNever)), 2)
	r.Asleep = round(100*float64(w.raised)/float64(w.looks), 1)
	r.Never, r.Mesh = round(median(w.rates[wakeNever]), 0), round(median(w.rates[wakeMesh]), 0)
	r.Always, r.Alone = round(median(w.rates[wakeAlways]), 0), round(median(w.rates[noRelay]), 0)
	for i := range cfg.Rounds {
		rate := func(wake wakeUp) float64 { return round(w.rates[wake][i], 0) }
		r.Each = append(r.Each, WritersRound{i + 1, rate(noRelay), rate(wakeNever), rate(wakeMesh), rate(wakeAlways)})
	}
	return r, nil
}

// A wakeUp is when writers notify.
type wakeUp string

const (
	noRelay    wakeUp = "alone" // nor is there anybody to be woken
	wakeNever  wakeUp = "never"
	wakeMesh   wakeUp = "mesh"
	wakeAlways wakeUp = "always"
)

type writers struct {
	*bench
	rates map[wakeUp][]float64 // by round

	looks, raised int // at the flag that writers read, while they notify as they do
}

// losses compares two variants in each round, in percent. It does not compare averages, because the machine's speed drifts.
func (w *writers) losses(against, of wakeUp) []float64 {
	var all []float64
	for i, rate := range w.rates[of] {
		all = append(all, 100*(1-rate/w.rates[against][i]))
	}
	return all
}

// spread is half the distance between the quartiles.
func spread(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[len(sorted)*3/4] - sorted[len(sorted)/4]) / 2
}

// round measures each way once, every other time in the opposite order.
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
		if err := w.settleDisk(ctx); err != nil {
			return err
		}
		stopLooking := w.look(ctx, wake)
		n, rate, err := w.commitAll(ctx, conns, fmt.Sprintf("%s-%d", wake, number))
		if err := errors.Join(err, stopLooking()); err != nil {
			return err
		}
		written += n
		w.rates[wake] = append(w.rates[wake], rate)
		w.say("%s: %.0f commits per second", wake, rate)
		return nil
	}
	if err := w.forceable(ctx); err != nil {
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
		if err := w.awaitRest(ctx, written); err != nil {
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

// writersWarmUp is the time at the beginning of a round that does not count: a relay that nobody wakes finds the first
// event by its poll, within a second, and only then takes its share of the machine.
const writersWarmUp = 1500 * time.Millisecond

// commitAll commits one event after the other on each connection, for as long as a round lasts.
func (w *writers) commitAll(ctx context.Context, conns []*pgxpool.Conn, key string) (n int, rate float64, err error) {
	var next, counted atomic.Int64
	var over atomic.Bool
	var wg sync.WaitGroup
	errs := make([]error, len(conns))
	began := time.Now()
	for i, conn := range conns {
		wg.Go(func() {
			for now := time.Duration(0); now < writersWarmUp+w.Duration && !over.Load(); {
				if errs[i] = w.write(ctx, conn, w.event(key, int(next.Add(1)-1))); errs[i] != nil {
					over.Store(true) // the others need not go on
				}
				if now = time.Since(began); now > writersWarmUp {
					counted.Add(1)
				}
			}
		})
	}
	wg.Wait()
	took := time.Since(began) - writersWarmUp
	return int(next.Load()), perSecond(int(counted.Load()), took), errors.Join(errs...)
}

// awaitRest waits until the relay has published and marked everything, and sleeps.
func (w *writers) awaitRest(ctx context.Context, written int) error {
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

package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"jetmesh/internal/obs/measure"
)

// warmUp is the time at the start of the latency phase that is left out of the results.
const warmUp = time.Second

// latency measures the time from commit to handler. Events are written at a fixed rate, even if earlier events are
// slow.
func (b *bench) latency(ctx context.Context, p *phase) (err error) {
	silent := 0
	if b.Silence > 0 {
		silent = 1
	}
	w := newStopwatch(b.scheduledEvents() + silent)
	if err := p.startTimed(ctx, w); err != nil {
		return err
	}
	if b.result.LatencyP50, b.result.LatencyP99, err = p.timeSchedule(ctx, w); err != nil || silent == 0 {
		return err
	}
	return b.measureAfterSilence(ctx, w, b.scheduledEvents())
}

// warmUpEvents returns how many events are left out of the results. They include event 0, which checks that the relay
// is running before the schedule begins.
func (b *bench) warmUpEvents() int { return 1 + int(warmUp.Seconds()*float64(b.Rate)) }

func (b *bench) scheduledEvents() int {
	return b.warmUpEvents() + max(1, int(b.Duration.Seconds()*float64(b.Rate)))
}

// timeSchedule writes the scheduled events, and returns their latencies in milliseconds.
func (p *phase) timeSchedule(ctx context.Context, w *stopwatch) (p50, p99 float64, err error) {
	n := p.scheduledEvents()
	if err := p.writeOnSchedule(ctx, w, n); err != nil {
		return 0, 0, err
	}
	err = await(ctx, "events to be handled", 10*time.Millisecond, func() (int, error) {
		left, err := w.unhandled()
		return left - (len(w.entered) - n), err
	})
	if err != nil {
		return 0, 0, err
	}
	all := w.latencies(p.warmUpEvents(), n)
	p50 = measure.Milliseconds(percentile(all, 50))
	p99 = measure.Milliseconds(percentile(all, 99))
	p.logf("%[1]s_p50_ms %.3[2]f, %[1]s_p99_ms %.3[3]f, largest %.3f, of %d events", p.name, p50, p99, measure.Milliseconds(all[len(all)-1]), len(all))
	return p50, p99, nil
}

// startTimed starts a relay and handlers that report to w, and waits until event 0 is handled.
func (p *phase) startTimed(ctx context.Context, w *stopwatch) error {
	if err := p.startHandlers(ctx, w.handle); err != nil {
		return err
	}
	return p.startAndProbeRelay(ctx, w, p.startRelay)
}

// startAndProbeRelay starts a relay, writes event 0, and waits until it is handled.
func (p *phase) startAndProbeRelay(ctx context.Context, w *stopwatch, startRelay func(context.Context) error) error {
	if err := p.vacuumAndCheckpoint(ctx); err != nil {
		return err
	}
	if err := startRelay(ctx); err != nil {
		return err
	}
	if err := p.writeTimed(ctx, w, 0); err != nil {
		return err
	}
	return w.awaitHandled(ctx, 0)
}

// writeOnSchedule writes events 1 to n-1 at Rate. It fails if it reaches less than 90 % of that rate.
func (b *bench) writeOnSchedule(ctx context.Context, w *stopwatch, n int) error {
	due := make(chan int, n)
	errs := make([]error, insertConnections)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	for worker := range errs {
		wg.Go(func() {
			for i := range due {
				errs[worker] = b.writeTimed(ctx, w, i)
				if errs[worker] != nil {
					cancel()
					return
				}
			}
		})
	}
	began := time.Now()
	for i := 1; i < n && ctx.Err() == nil; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i-1) * time.Second / time.Duration(b.Rate))))
		due <- i
	}
	close(due)
	wg.Wait()
	if err := errors.Join(errs...); err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	if reached := perSecond(n-1, time.Since(began)); reached < 0.9*float64(b.Rate) {
		return fmt.Errorf("this machine commits %.0f events per second, not the %d that were asked for: latencies would be those of a queue", reached, b.Rate)
	}
	return nil
}

func (b *bench) writeTimed(ctx context.Context, w *stopwatch, i int) error {
	if err := b.write(ctx, b.service.pool, b.event("latency", i)); err != nil {
		return err
	}
	w.committed[i].Store(int64(time.Since(w.base)))
	return nil
}

package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"jetmesh/internal/obs/measure"
	"jetmesh/internal/retry"
)

const (
	steadyWarmUp = 5 * time.Second // shortened to Interval if that is less

	// maxSteadyEvents limits a run, because each event's timestamps take 16 bytes of memory.
	maxSteadyEvents = 20_000_000
)

// Steady holds the results and conditions of RunSteady. Scripts read the JSON keys.
type Steady struct {
	Decay        float64 `json:"decay" about:"last_per_s over first_per_s"`
	P99Ratio     float64 `json:"p99_ratio" about:"last_p99_ms over first_p99_ms"`
	Rate         int     `json:"rate" about:"events per second, written by a schedule"`
	FullLoad     float64 `json:"full_load_per_s" about:"events written, sent, handled and settled at once, measured before; 0: not asked for"`
	FirstPerS    float64 `json:"first_per_s" about:"events settled in the first part"`
	LastPerS     float64 `json:"last_per_s" about:"events settled in the last part"`
	FirstP50     float64 `json:"first_p50_ms" about:"from commit to handler, median of the first part"`
	LastP50      float64 `json:"last_p50_ms" about:"the same of the last part"`
	FirstP99     float64 `json:"first_p99_ms" about:"from commit to handler, 99th percentile of the first part"`
	LastP99      float64 `json:"last_p99_ms" about:"the same of the last part"`
	FirstBacklog int     `json:"first_backlog" about:"rows not settled at the end of the first part"`
	LastBacklog  int     `json:"last_backlog" about:"the same of the last part"`
	Late         float64 `json:"late_ms" about:"the longest that a transaction was behind its schedule"`
	Aging
	Storage
	TableGrowth float64 `json:"table_growth" about:"table bytes per event of the last part over the first"`
	IndexGrowth float64 `json:"index_growth" about:"index bytes per event of the last part over the first"`
	MaxRSS      float64 `json:"max_rss_mb" about:"MiB, largest resident size of the relay's process"`
	Events      int     `json:"events" about:"written by the schedule, its warm-up included"`
	Batch       int     `json:"events_per_transaction" about:"of the schedule"`
	Seconds     float64 `json:"seconds" about:"of all parts together"`
	PartSeconds float64 `json:"part_seconds" about:"of one part"`
	Concurrency int     `json:"handler_concurrency" about:"handlers at once, and messages fetched ahead"`
	Connections int     `json:"connections" about:"that the schedule uses"`
	Conditions
	Parts []SteadyPart `json:"parts"`
}

// SteadyPart holds the results of one Interval, by default a minute.
type SteadyPart struct {
	Part       int     `json:"part"`
	Settled    float64 `json:"settled_per_s"`
	P50        float64 `json:"p50_ms"`
	P99        float64 `json:"p99_ms"`
	Backlog    int     `json:"backlog"`               // unsettled rows at the end of the part
	TableBytes float64 `json:"table_bytes_per_event"` // growth of the table, divided by the events written in this part
	IndexBytes float64 `json:"index_bytes_per_event"`
}

// RunSteady measures whether a mesh slows down under constant load. It needs Interval, a Duration of at least twice
// that, and either Rate or Events. Without Rate, it first measures the full-load rate with Events events, and then runs
// at half of it. With Rounds, it finally compares backlogs of Events events in the used outbox and in a new outbox.
func RunSteady(ctx context.Context, cfg Config) (Steady, error) {
	b := newBench(cfg)
	var r Steady
	steps := []step{{"steady", func(ctx context.Context, p *phase) error { return b.steady(ctx, p, &r) }}}
	if cfg.Rate == 0 {
		steps = append([]step{{"full_load", func(ctx context.Context, p *phase) error { return b.fullLoad(ctx, p, &r.FullLoad) }}}, steps...)
	}
	if cfg.Rounds > 0 {
		steps = append(steps, b.freshStep(&r.Aging))
	}
	if err := b.measure(ctx, steps...); err != nil {
		return Steady{}, err
	}
	r.FullLoad = round(r.FullLoad, 0)
	r.MaxRSS = round(b.peakRSS["steady"], 1)
	r.Conditions = b.result.Conditions
	r.Concurrency = b.Concurrency
	r.Connections = insertConnections
	return r, nil
}

// fullLoad measures the highest rate at which events can be written, published, handled and settled at the same time.
func (b *bench) fullLoad(ctx context.Context, p *phase, rate *float64) error {
	s := allAtOnce(b.Events)
	w := newStopwatch(s.total())
	if err := p.startTimed(ctx, w); err != nil {
		return err
	}
	began := time.Now()
	if _, err := b.writeScheduled(ctx, w, s, began); err != nil {
		return err
	}
	if err := b.awaitSettled(ctx, w.unhandled); err != nil {
		return err
	}
	*rate = float64(s.total()-1) / time.Since(began).Seconds()
	b.logf("full_load_per_s %.0f", *rate)
	return nil
}

func (b *bench) steady(ctx context.Context, p *phase, r *Steady) error {
	rate := b.Rate
	if rate == 0 {
		rate = max(1, int(r.FullLoad/2))
	}
	s := newSchedule(rate, min(steadyWarmUp, b.Interval), b.Interval, int(b.Duration/b.Interval))
	if s.total() > maxSteadyEvents {
		return fmt.Errorf("%d events per second for %s are more than %d: choose a lower rate or a shorter time", rate, b.Duration, maxSteadyEvents)
	}
	b.logf("%d events per second, %d in a transaction, for %s", rate, s.batch, s.start(s.parts))
	r.Rate = rate
	r.Events = s.total() - 1
	r.Batch = s.batch
	r.Seconds = (time.Duration(s.parts) * s.part).Seconds()
	r.PartSeconds = s.part.Seconds()
	w := newStopwatch(s.total())
	if err := p.startTimed(ctx, w); err != nil {
		return err
	}
	log, err := b.walPosition(ctx)
	if err != nil {
		return err
	}
	began, beganThere, err := b.now(ctx)
	if err != nil {
		return err
	}
	sizes, late, err := b.runSchedule(ctx, w, s, began)
	if err != nil {
		return err
	}
	if err := b.awaitSettled(ctx, w.unhandled); err != nil {
		return err
	}
	if r.WALBytes, err = b.walBytesSince(ctx, log); err != nil {
		return err
	}
	r.WALBytes = round(r.WALBytes/float64(r.Events), 0)
	r.Late = round(measure.Milliseconds(late), 1)
	if late > time.Second {
		b.logf("this machine does not keep the schedule: a transaction was %s late, so latencies are those of a full load", late.Round(time.Millisecond))
	}
	if r.Parts, err = b.parts(ctx, w, s, beganThere, sizes); err != nil {
		return err
	}
	r.summarize()
	if err := errors.Join(p.stopRelay(), p.stopHandlers()); err != nil {
		return err
	}
	if err := b.storage(ctx, s.total(), &r.Storage); err != nil {
		return err
	}
	if b.Rounds > 0 {
		b.noVacuum = true // a vacuum would remove the wear that is measured
		if r.Aged, err = b.measureBacklogs(ctx, p); err != nil {
			return err
		}
	}
	return b.indexBloat(ctx, &r.Storage)
}

// runSchedule writes all events, and samples the outbox's size at the start and end of each part.
func (b *bench) runSchedule(ctx context.Context, w *stopwatch, s schedule, began time.Time) (sizes []outboxSize, late time.Duration, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	written := make(chan struct{})
	go func() {
		defer close(written)
		if late, err = b.writeScheduled(ctx, w, s, began); err != nil {
			cancel(err)
		}
	}()
	looked := func() error {
		for part := range s.parts + 1 {
			if err := retry.Sleep(ctx, time.Until(began.Add(s.start(part)))); err != nil {
				return context.Cause(ctx)
			}
			now, err := b.size(ctx)
			if err != nil {
				return err
			}
			sizes = append(sizes, now)
			left, _ := w.unhandled()
			b.logf("part %d of %d: %d events handled so far", part, s.parts, len(w.committed)-left)
		}
		return nil
	}()
	if looked != nil {
		cancel(looked)
	}
	<-written
	if err == nil {
		err = looked
	}
	return sizes, late, err
}

// awaitSettled waits until every event is handled, and its row settled.
func (b *bench) awaitSettled(ctx context.Context, unhandled func() (int, error)) error {
	if err := await(ctx, "events to be handled", 10*time.Millisecond, unhandled); err != nil {
		return err
	}
	if err := b.awaitAcks(ctx, consumer); err != nil {
		return err
	}
	return b.awaitOutcomes(ctx)
}

// parts computes the results of each part. It reads throughput and backlog from the rows' timestamps after the run. No
// index covers the status, so counting during the run would disturb it.
func (b *bench) parts(ctx context.Context, w *stopwatch, s schedule, began time.Time, sizes []outboxSize) ([]SteadyPart, error) {
	written, settled, err := b.countByPart(ctx, s, began)
	if err != nil {
		return nil, err
	}
	backlog := written[0] - settled[0]
	var all []SteadyPart
	for part := range s.parts {
		from, to := s.events(part)
		latencies := w.latencies(from, to)
		backlog += written[part+1] - settled[part+1]
		grown := func(of func(outboxSize) int64) float64 {
			return round(float64(of(sizes[part+1])-of(sizes[part]))/float64(written[part+1]), 0)
		}
		all = append(all, SteadyPart{
			Part: part + 1, Settled: round(perSecond(settled[part+1], s.part), 1), Backlog: backlog,
			P50: round(measure.Milliseconds(percentile(latencies, 50)), 3), P99: round(measure.Milliseconds(percentile(latencies, 99)), 3),
			TableBytes: grown(func(s outboxSize) int64 { return s.table }), IndexBytes: grown(func(s outboxSize) int64 { return s.indexes }),
		})
	}
	return all, nil
}

// summarize copies the results of the first and the last part, and computes their ratios.
func (r *Steady) summarize() {
	first, last := r.Parts[0], r.Parts[len(r.Parts)-1]
	r.FirstPerS = first.Settled
	r.FirstP50 = first.P50
	r.FirstP99 = first.P99
	r.FirstBacklog = first.Backlog
	r.LastPerS = last.Settled
	r.LastP50 = last.P50
	r.LastP99 = last.P99
	r.LastBacklog = last.Backlog
	r.Decay = round(last.Settled/first.Settled, 3)
	r.P99Ratio = round(last.P99/first.P99, 3)
	r.TableGrowth = round(last.TableBytes/first.TableBytes, 3)
	r.IndexGrowth = round(last.IndexBytes/first.IndexBytes, 3)
}

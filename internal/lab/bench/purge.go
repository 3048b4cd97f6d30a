package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/obs/measure"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// PurgePhases lists the phases of RunPurge. Each is named after the table that it adds to the outbox's rows.
var PurgePhases = []string{"rows", "inbox", "log"}

const (
	// purgeRetention is the shortest that a relay accepts. The inbox's must be longer.
	purgeRetention = time.Minute
	inboxRetention = purgeRetention + time.Second

	// A size is steady once it has grown by less than maxGrowth in steadyWindow, which is Postgres's default time
	// between two autovacuums. Until the first vacuum after a purge, a table grows by a third or more in that time.
	steadyWindow = time.Minute
	maxGrowth    = 0.05

	// maxBehind bounds the backlog of a rate that holds, as the time in which that many events are written.
	maxBehind = 2 * time.Second
)

// Purge holds the results and conditions of RunPurge. Scripts read the JSON keys.
type Purge struct {
	Held      bool    `json:"held" about:"in each phase, sizes stopped growing and no backlog remained"`
	Retention float64 `json:"retention_seconds" about:"of rows, inbox notes, the log and the stream"`
	Conditions
	Phases  []PurgeResult `json:"phases"`
	Costs   []Cost        `json:"cpu,omitempty"` // the handlers' process also runs the writers
	Samples []PurgeSample `json:"samples"`
}

// A PurgeResult sums up one phase. Its figures are those of the last minute.
type PurgeResult struct {
	Phase    string  `json:"phase"`
	FullLoad float64 `json:"full_load_per_s"` // without purging; 0 if the rate was given
	Rate     int     `json:"rate"`
	Held     bool    `json:"held"`
	Steady   bool    `json:"steady"` // the sizes have stopped growing
	Seconds  float64 `json:"seconds"`
	Backlog  int     `json:"backlog"` // median
	P99      float64 `json:"p99_ms"`  // from commit to handler
	Size     float64 `json:"size_mb"`
}

// A PurgeSample is the state at the end of an Interval. Sizes are in MiB, with indexes.
type PurgeSample struct {
	Phase   string  `json:"phase"`
	Seconds float64 `json:"seconds"`
	Backlog int     `json:"backlog"` // events that are due and not handled, or rows not settled, whichever is more
	Rows    float64 `json:"rows_mb"`
	Inbox   float64 `json:"inbox_mb"`
	Log     float64 `json:"log_mb"`
	Oldest  float64 `json:"oldest_s"` // the age of the oldest row in the three tables
}

// RunPurge writes, handles and purges events at a fixed rate until the tables stop growing, or for Duration. It needs
// Phases, Interval, and either Rate or Events. Without Rate, each phase runs at half of its full load, which it
// measures first with Events events.
func RunPurge(ctx context.Context, cfg Config) (Purge, error) {
	b := newBench(cfg)
	r := Purge{Held: true, Retention: purgeRetention.Seconds()}
	var steps []step
	for _, name := range PurgePhases {
		if !slices.Contains(b.Phases, name) {
			continue
		}
		run := &purgeRun{PurgeResult: PurgeResult{Phase: name, Rate: b.Rate}, into: &r}
		newStep := func(name string, run func(context.Context, *phase) error) step { return step{name, run} }
		if name == "log" {
			newStep = b.publishing
		}
		if b.Rate == 0 {
			steps = append(steps, newStep(name+"_full_load", run.measureFullLoad))
		}
		steps = append(steps, newStep(name, run.measure))
	}
	if err := b.measure(ctx, steps...); err != nil {
		return Purge{}, err
	}
	r.Conditions, r.Costs = b.result.Conditions, b.result.Costs
	return r, nil
}

// A purgeRun is one of the PurgePhases.
type purgeRun struct {
	PurgeResult
	into    *Purge
	samples []PurgeSample
}

// start starts the phase's handlers and a relay that purges.
func (r *purgeRun) start(ctx context.Context, p *phase, w *stopwatch) (recordCost func(events int), err error) {
	sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), w.handle)
	sub.Concurrency = p.Concurrency
	switch r.Phase {
	case "inbox":
		pool, err := p.openPool(ctx, p.service.databaseURL) // the writers must not wait for the handlers' connections
		if err != nil {
			return nil, err
		}
		p.stops = append(p.stops, func() error { pool.Close(); return nil })
		sub = outbox.Handle(outbox.New(pool).WithSchema(p.Schema), mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[[]byte]) error {
			return w.handle(ctx, d)
		})
	case "log":
		if err := p.subscribe(ctx, []string{consumer}, toBusyType, time.Time{}); err != nil {
			return nil, err
		}
	}
	stop, err := p.runSubscription(ctx, func(*mesh.Mesh) mesh.Subscription { return sub })
	if err != nil {
		return nil, err
	}
	p.stops = append(p.stops, stop)
	err = p.startAndProbeRelay(ctx, w, func(ctx context.Context) (err error) {
		recordCost, err = p.startMetered(ctx, p.startPurgingRelay)
		return err
	})
	return recordCost, err
}

func (p *phase) startPurgingRelay(ctx context.Context) error {
	kept := purgeRetention.String()
	return p.startRelayProcess(ctx, "jetmesh serve: ready", "purging-relay", "--log-level", "info",
		"--retention", kept, "--topic-retention", kept, "--stream-retention", kept, "--inbox-retention", inboxRetention.String())
}

// measureFullLoad sets the rate to half of the highest at which events are written, handled and settled together.
func (r *purgeRun) measureFullLoad(ctx context.Context, p *phase) error {
	s := allAtOnce(p.Events)
	w := newStopwatch(s.total())
	if _, err := r.start(ctx, p, w); err != nil {
		return err
	}
	began := time.Now()
	if _, err := p.writeScheduled(ctx, w, s, began); err != nil {
		return err
	}
	if err := p.awaitSettled(ctx, w.unhandled); err != nil {
		return err
	}
	r.FullLoad = round(perSecond(s.total()-1, time.Since(began)), 0)
	r.Rate = max(1, int(r.FullLoad/2))
	p.logf("%s_per_s %.0f", p.name, r.FullLoad)
	return nil
}

func (r *purgeRun) measure(ctx context.Context, p *phase) error {
	s := newSchedule(r.Rate, 0, p.Interval, int(p.Duration/p.Interval))
	if s.total() > maxSteadyEvents {
		return fmt.Errorf("%d events per second for %s are more than %d: choose a lower rate or a shorter time", r.Rate, p.Duration, maxSteadyEvents)
	}
	w := newStopwatch(s.total())
	recordCost, err := r.start(ctx, p, w)
	if err != nil {
		return err
	}
	p.logf("%d events per second, %d in a transaction, for at most %s", r.Rate, s.batch, s.start(s.parts))
	writing, stopWriting := context.WithCancel(ctx)
	began, written := time.Now(), make(chan struct{})
	go func() {
		defer close(written)
		if _, err := p.writeScheduled(writing, w, s, began); err != nil && writing.Err() == nil {
			p.fail(err)
		}
	}()
	defer func() { stopWriting(); <-written }()
	for part := 1; part <= s.parts && !r.Steady; part++ {
		if err := retry.Sleep(ctx, time.Until(began.Add(s.start(part)))); err != nil {
			return err
		}
		now := PurgeSample{Phase: r.Phase, Seconds: s.start(part).Seconds()}
		due, _ := s.events(part)
		if err := p.samplePurge(ctx, &now, due-w.handled(), r.Rate); err != nil {
			return err
		}
		r.samples = append(r.samples, now)
		r.Steady = stoppedGrowing(r.samples)
		p.logf("after %.0f s: backlog %d, rows %.0f MiB, inbox %.0f, log %.0f, oldest %.0f s", now.Seconds, now.Backlog, now.Rows, now.Inbox, now.Log, now.Oldest)
	}
	recordCost(w.handled())
	r.sumUp(w, s)
	p.logf("%s: %s", r.Phase, r.verdict())
	r.into.Held = r.into.Held && r.Held
	r.into.Phases = append(r.into.Phases, r.PurgeResult)
	r.into.Samples = append(r.into.Samples, r.samples...)
	return nil
}

func (w *stopwatch) handled() int { return len(w.entered) - int(w.missing.Load()) }

// selectPurgeSample counts the unsettled rows, which are tracked or above the relay's watermark. Of the latter it reads
// one in $5: reading all would cost more than purging them.
const selectPurgeSample = `
select (select count(*) from {{schema}}.outbox where tracked_status is not null)
		+ (select count(*) * $5::bigint from {{schema}}.outbox where tracked_status is null and settled_at is null and seq = any(array(
			select generate_series((select relay_low from {{schema}}.meta), (select max(seq) from {{schema}}.outbox), $5::bigint)))),
	pg_total_relation_size($1::text::regclass), pg_total_relation_size($2::text::regclass), pg_total_relation_size($3::text::regclass),
	coalesce(extract(epoch from now() - least(
		(select created_at from {{schema}}.outbox order by seq limit 1),
		(select min(handled_at) from {{schema}}.inbox),
		(select created_at from {{schema}}.topic_event where event_type = $4 and position is not null order by position limit 1))), 0)::float8`

func (b *bench) samplePurge(ctx context.Context, s *PurgeSample, unhandled, rate int) error {
	batch := &pgx.Batch{}
	batch.Queue(`select set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`)
	args := []any{b.table("outbox"), b.table("inbox"), b.table("topic_event"), busyType, 1 + rate/50}
	batch.Queue(b.schemaSQL(selectPurgeSample), args...).QueryRow(func(row pgx.Row) error {
		return row.Scan(&s.Backlog, &s.Rows, &s.Inbox, &s.Log, &s.Oldest)
	})
	if err := b.pool.SendBatch(ctx, batch).Close(); err != nil {
		return fmt.Errorf("read the tables' sizes: %w", err)
	}
	s.Backlog = max(s.Backlog, unhandled)
	s.Oldest = round(s.Oldest, 0)
	for _, size := range []*float64{&s.Rows, &s.Inbox, &s.Log} {
		*size = round(*size/(1<<20), 1)
	}
	return nil
}

// lastWindow returns the samples from the last one that is at least steadyWindow old. It returns all samples, and
// false, if none is that old.
func lastWindow(samples []PurgeSample) (window []PurgeSample, whole bool) {
	end := samples[len(samples)-1].Seconds
	for i, s := range slices.Backward(samples) {
		if end-s.Seconds >= steadyWindow.Seconds() {
			return samples[i:], true
		}
	}
	return samples, false
}

// stoppedGrowing reports whether purging has begun, and no table has grown during the last window.
func stoppedGrowing(samples []PurgeSample) bool {
	window, whole := lastWindow(samples)
	first, last := window[0], window[len(window)-1]
	steady := func(before, after float64) bool { return after <= before*(1+maxGrowth) }
	return whole && first.Seconds > purgeRetention.Seconds() && last.Oldest < first.Oldest+steadyWindow.Seconds()/2 &&
		steady(first.Rows, last.Rows) && steady(first.Inbox, last.Inbox) && steady(first.Log, last.Log)
}

// sumUp computes the figures of the last window. An event that is not handled yet counts with its wait so far.
func (r *purgeRun) sumUp(w *stopwatch, s schedule) {
	window, _ := lastWindow(r.samples)
	last := window[len(window)-1]
	var backlogs []float64
	for _, sample := range window {
		backlogs = append(backlogs, float64(sample.Backlog))
	}
	r.Seconds = last.Seconds
	r.Backlog = int(median(backlogs))
	r.Size = round(last.Rows+last.Inbox+last.Log, 0)
	r.Held = r.Steady && float64(max(r.Backlog, last.Backlog)) <= maxBehind.Seconds()*float64(r.Rate)

	from, _ := s.events(len(r.samples) - len(window))
	to, _ := s.events(len(r.samples))
	now, latencies := int64(time.Since(w.base)), []time.Duration{0}
	for i := from; i < to; i++ {
		if committed := w.committed[i].Load(); committed > 0 {
			latencies = append(latencies, time.Duration(max(0, cmp.Or(w.entered[i].Load(), now)-committed)))
		}
	}
	slices.Sort(latencies)
	r.P99 = round(measure.Milliseconds(percentile(latencies, 99)), 1)
}

func (r *purgeRun) verdict() string {
	switch {
	case r.Held:
		return fmt.Sprintf("%d events per second held, at %.0f MiB", r.Rate, r.Size)
	case r.Steady:
		return fmt.Sprintf("%d events per second did not hold: more than %s of events were waiting", r.Rate, maxBehind)
	}
	return fmt.Sprintf("the tables were still growing after %.0f s: lower --rate, or raise --minutes", r.Seconds)
}

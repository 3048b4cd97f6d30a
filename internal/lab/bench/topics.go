package bench

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/bench/cputime"
)

// TopicPhases lists the phases of RunTopics.
var TopicPhases = []string{"rate", "latency", "writer", "quiet", "history"}

// Topics holds the results and conditions of RunTopics. Scripts read the JSON keys. Phases that did not run leave
// their keys out.
type Topics struct {
	EndToEnd float64 `json:"end_to_end_per_s,omitempty" about:"written events, from the backlog to settled"`
	Rate1    float64 `json:"deliveries_1_per_s,omitempty" about:"deliveries of published events to 1 subscriber"`
	Rate5    float64 `json:"deliveries_5_per_s,omitempty" about:"to 5 subscribers"`
	Rate20   float64 `json:"deliveries_20_per_s,omitempty" about:"to 20 subscribers"`
	Ratio1   float64 `json:"deliveries_1_ratio,omitempty" about:"deliveries_1_per_s over end_to_end_per_s"`
	Ratio5   float64 `json:"deliveries_5_ratio,omitempty" about:"the same with 5 subscribers"`
	Ratio20  float64 `json:"deliveries_20_ratio,omitempty" about:"the same with 20 subscribers"`

	WriteP50     float64 `json:"write_p50_ms,omitempty" about:"median from the commit of a Write to its handler"`
	PublishP50   float64 `json:"publish_p50_ms,omitempty" about:"the same for Publish, with 1 subscriber"`
	LatencyRatio float64 `json:"latency_ratio,omitempty" about:"publish_p50_ms over write_p50_ms"`

	Write       float64 `json:"write_per_s,omitempty" about:"transactions with one Write"`
	Publish0    float64 `json:"publish_0_per_s,omitempty" about:"with one Publish of a type without subscribers"`
	Publish20   float64 `json:"publish_20_per_s,omitempty" about:"of a type with 20 subscribers"`
	WriterRatio float64 `json:"writer_cost_ratio,omitempty" about:"cost of Publish with 20 subscribers over none"`

	HistoryRSS    float64 `json:"history_rss_mb,omitempty" about:"MiB, the relay's peak while old events are read"`
	HistoryRate   float64 `json:"history_per_s,omitempty" about:"old events delivered to a new subscriber"`
	HistoryEvents int     `json:"history_events,omitempty" about:"old events in the log"`

	Conditions
	Quiet []QuietCost `json:"quiet,omitempty"`
	Costs []Cost      `json:"cpu,omitempty"` // of one delivery
}

// A QuietCost is what the relay uses while one type is busy, beside a number of subscribers whose types are quiet.
type QuietCost struct {
	Subscribers int     `json:"quiet_subscribers"`
	CPU         float64 `json:"relay_cpu_percent"`   // of one core; 0 on systems other than Linux
	Rows        int     `json:"quiet_rows_written"`  // rows of the quiet types and subscribers that changed
	WAL         float64 `json:"wal_bytes_per_event"` // of the whole server, the writers included
	Bucket      int     `json:"bucket_writes"`       // to the bucket that holds registrations and reports
}

const (
	busyType       = "order.created" // the type of [bench.event]
	maxSubscribers = 20
)

// RunTopics compares published events with written ones. It needs Events (the deliveries of each backlog), Rate,
// Duration, Subscriptions (the quiet subscribers), Stored (the old events) and Phases.
func RunTopics(ctx context.Context, cfg Config) (Topics, error) {
	b := newBench(cfg)
	var r Topics
	rate := func(subscribers int, rate *float64) step {
		return b.publishing("deliveries_"+strconv.Itoa(subscribers), func(ctx context.Context, p *phase) (err error) {
			*rate, err = p.deliverBacklog(ctx, subscribers)
			return err
		})
	}
	latency := func(p50 *float64) func(context.Context, *phase) error {
		return func(ctx context.Context, p *phase) (err error) {
			w := newStopwatch(p.scheduledEvents())
			if err := p.startSubscribed(ctx, w); err != nil {
				return err
			}
			*p50, _, err = p.timeSchedule(ctx, w)
			return err
		}
	}
	quiet := func(subscribers int) step {
		return b.publishing("quiet_"+strconv.Itoa(subscribers), func(ctx context.Context, p *phase) error {
			cost, err := p.besideQuiet(ctx, subscribers)
			r.Quiet = append(r.Quiet, cost)
			return err
		})
	}
	phases := map[string][]step{
		"rate":    {rate(1, &r.Rate1), {"end_to_end", b.endToEnd}, rate(5, &r.Rate5), rate(maxSubscribers, &r.Rate20)},
		"latency": {{"write", latency(&r.WriteP50)}, b.publishing("publish", latency(&r.PublishP50))},
		"writer":  {{"writer", r.measureWriter}},
		"quiet":   {quiet(0), quiet(b.Subscriptions)},
		"history": {b.publishing("history", r.measureHistory)},
	}
	var steps []step
	for _, name := range TopicPhases {
		if slices.Contains(b.Phases, name) {
			steps = append(steps, phases[name]...)
		}
	}
	if err := b.measure(ctx, steps...); err != nil {
		return Topics{}, err
	}
	r.EndToEnd = b.result.EndToEnd
	r.HistoryRSS = round(b.peakRSS["history"], 1)
	r.Conditions, r.Costs = b.result.Conditions, b.result.Costs
	r.finish()
	return r, nil
}

func (r *Topics) finish() {
	r.Ratio1 = round(r.Rate1/r.EndToEnd, 3)
	r.Ratio5 = round(r.Rate5/r.EndToEnd, 3)
	r.Ratio20 = round(r.Rate20/r.EndToEnd, 3)
	r.LatencyRatio = round(r.PublishP50/r.WriteP50, 3)
	r.WriteP50 = round(r.WriteP50, 3)
	r.PublishP50 = round(r.PublishP50, 3)
	for _, rate := range []*float64{&r.EndToEnd, &r.Rate1, &r.Rate5, &r.Rate20, &r.Write, &r.Publish0, &r.Publish20, &r.HistoryRate} {
		*rate = round(*rate, 0)
	}
}

// publishing returns a step in which the run's events are published instead of written.
func (b *bench) publishing(name string, run func(context.Context, *phase) error) step {
	return step{name, func(ctx context.Context, p *phase) error {
		b.publishes = true
		defer func() { b.publishes = false }()
		return run(ctx, p)
	}}
}

// startSubscribed is startTimed with a consumer that subscribes to the busy type, if the phase publishes.
func (p *phase) startSubscribed(ctx context.Context, w *stopwatch) error {
	if p.publishes {
		if err := p.subscribe(ctx, []string{consumer}, toBusyType, time.Time{}); err != nil {
			return err
		}
	}
	return p.startTimed(ctx, w)
}

// measureWriter compares transactions with one event each. No relay runs, because it would compete with the writers
// for the CPU. The variants alternate in short turns, because the disk's speed drifts.
func (r *Topics) measureWriter(ctx context.Context, p *phase) error {
	const rounds = 9
	if err := p.storeSubscribers(ctx, numbered(consumer, maxSubscribers)); err != nil {
		return err
	}
	if err := p.warmPool(ctx); err != nil {
		return err
	}
	const write, unheard, heard = 0, 1, 2
	variants := [...]struct{ consumer, eventType string }{write: {consumer, busyType}, unheard: {"", "order.unheard"}, heard: {"", busyType}}
	var rates [len(variants)][]float64
	var ratios []float64
	for round := range 1 + rounds {
		for turn := range variants {
			v := (round + turn) % len(variants)
			key, end := fmt.Sprintf("writer-%d-%d", round, turn), time.Now().Add(p.Duration/(rounds*time.Duration(len(variants))))
			rate, err := commitWhile(func(i int) bool { return i < insertConnections || time.Now().Before(end) }, func(i int) error {
				e := p.event(key, i)
				e.Consumer = variants[v].consumer
				e.Type = variants[v].eventType
				return p.write(ctx, p.service.pool, e)
			})
			if err != nil {
				return err
			}
			if round > 0 { // round 0 only prepares the statements
				rates[v] = append(rates[v], rate)
			}
		}
	}
	for i := range rounds {
		ratios = append(ratios, rates[unheard][i]/rates[heard][i])
	}
	r.Write = median(rates[write])
	r.Publish0 = median(rates[unheard])
	r.Publish20 = median(rates[heard])
	r.WriterRatio = round(median(ratios), 3)
	p.logf("publish_0_per_s %.0f, publish_20_per_s %.0f", r.Publish0, r.Publish20)
	return nil
}

// besideQuiet measures the relay while the busy type gets Rate events a second for its one subscriber. There are
// Subscriptions other types with one old event each, and n of them have a subscriber.
func (p *phase) besideQuiet(ctx context.Context, n int) (cost QuietCost, err error) {
	w := newStopwatch(p.scheduledEvents())
	if err := p.startSubscribed(ctx, w); err != nil {
		return cost, err
	}
	if err := p.addQuiet(ctx, n); err != nil {
		return cost, err
	}
	before, err := p.usage(ctx)
	if err != nil {
		return cost, err
	}
	if _, _, err := p.timeSchedule(ctx, w); err != nil {
		return cost, err
	}
	after, err := p.usage(ctx)
	if err != nil {
		return cost, err
	}
	cost = QuietCost{
		Subscribers: n,
		CPU:         round(100*(after.cpu-before.cpu).Seconds()/after.at.Sub(before.at).Seconds(), 2),
		WAL:         round(float64(after.wal-before.wal)/float64(p.scheduledEvents()-1), 0),
		Bucket:      int(after.bucket - before.bucket),
	}
	for _, row := range after.rows {
		if _, unchanged := slices.BinarySearch(before.rows, row); !unchanged {
			cost.Rows++
		}
	}
	p.logf("%s: relay_cpu_percent %.2f, quiet_rows_written %d", p.name, cost.CPU, cost.Rows)
	return cost, nil
}

// addQuiet creates the quiet types, and subscribes n consumers after those types' events. A relay must be running.
func (p *phase) addQuiet(ctx context.Context, n int) error {
	names := numbered("quiet", p.Subscriptions) // of the types, and of their subscribers
	if err := p.fillTypes(ctx, names); err != nil {
		return err
	}
	if err := p.awaitNumbered(ctx); err != nil {
		return err
	}
	var now time.Time
	if err := p.pool.QueryRow(ctx, `select clock_timestamp()`).Scan(&now); err != nil {
		return fmt.Errorf("read Postgres's clock: %w", err)
	}
	if err := p.subscribe(ctx, names[:n], func(name string) string { return name }, now); err != nil {
		return err
	}
	if err := p.awaitSubscribers(ctx, 1+n); err != nil {
		return err
	}
	return p.vacuumAndCheckpoint(ctx)
}

// usage holds the counters that besideQuiet compares.
type usage struct {
	at     time.Time
	cpu    time.Duration
	wal    int64
	bucket uint64
	rows   []string // sorted; the table, place and transaction of each quiet row, which every write changes
}

func (p *phase) usage(ctx context.Context) (u usage, err error) {
	const quietRows = `
		select concat_ws(' ', tableoid, ctid, xmin) from {{schema}}.topic_subscriber where event_type <> $1
		union all select concat_ws(' ', tableoid, ctid, xmin) from {{schema}}.topic where event_type <> $1`
	rows, _ := p.pool.Query(ctx, p.schemaSQL(quietRows), busyType) // CollectRows reports the error
	if u.rows, err = pgx.CollectRows(rows, pgx.RowTo[string]); err != nil {
		return u, fmt.Errorf("read the quiet rows: %w", err)
	}
	slices.Sort(u.rows)
	if err := p.pool.QueryRow(ctx, `select (pg_current_wal_insert_lsn() - '0/0')::bigint`).Scan(&u.wal); err != nil {
		return u, fmt.Errorf("read the WAL's position: %w", err)
	}
	bucket, err := p.js.Stream(ctx, "KV_"+p.mesh.Names.FloorsBucket())
	if err != nil {
		return u, fmt.Errorf("open bucket %s: %w", p.mesh.Names.FloorsBucket(), err)
	}
	u.bucket = bucket.CachedInfo().State.LastSeq
	if u.cpu, err = cputime.Of(p.relayProcess.cmd.Process.Pid); err != nil {
		p.logf("no CPU times: %v", err)
	}
	u.at = time.Now()
	return u, nil
}

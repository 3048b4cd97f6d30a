package bench

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Admin holds the results and conditions of RunAdmin. Scripts read the JSON keys.
type Admin struct {
	Start          float64 `json:"start_s" about:"from the start of the admin API's process until GET /readyz says so"`
	List           float64 `json:"list_p99_ms" about:"99th percentile of a page of events, under the filter that takes longest"`
	Detail         float64 `json:"detail_p99_ms" about:"99th percentile of reading one event"`
	Summary        float64 `json:"summary_p99_ms" about:"99th percentile of the failure summary"`
	Groups         float64 `json:"groups_p99_ms" about:"99th percentile of the failure groups"`
	Trace          float64 `json:"trace_p99_ms" about:"99th percentile of a trace"`
	CommandList    float64 `json:"command_list_p99_ms" about:"99th percentile of a page of commands, with the slowest filter"`
	CommandDetail  float64 `json:"command_detail_p99_ms" about:"99th percentile of reading one command"`
	CommandSummary float64 `json:"command_summary_p99_ms" about:"99th percentile of the commands' failure summary"`
	Replay         float64 `json:"replay_per_s" about:"failed events that a batch replayed, from the request to the job's end, while no relay works"`
	ReplayWorking  float64 `json:"replay_working_per_s" about:"failed events replayed while a relay and handlers run"`
	Handled        float64 `json:"replay_handled_per_s" about:"replayed events, from the request until all are dispatched"`
	RSS            float64 `json:"admin_rss_mb" about:"MiB, largest resident size of the admin API's process"`
	EndToEnd       float64 `json:"end_to_end_per_s" about:"events of a backlog sent, handled and settled, without an admin API, the median of the rounds"`
	EndToEndAdmin  float64 `json:"end_to_end_admin_per_s" about:"end_to_end_per_s with an idle admin API"`
	Cost           float64 `json:"cost_percent" about:"of end_to_end_per_s, beside an admin API: the median over the rounds"`
	CostSpread     float64 `json:"cost_spread_percent" about:"half of the rounds lie within about so much of cost_percent"`
	Events         int     `json:"events" about:"in the outbox, settled but for the failed ones"`
	Failures       int     `json:"failures" about:"of them failed and exhausted, each with its failure record and dead letter"`
	Commands       int     `json:"commands" about:"compensation commands, all failed"`
	Requests       int     `json:"requests" about:"of each kind, one after the other"`
	Backlog        int     `json:"backlog" about:"events of each end_to_end run"`
	Rounds         int     `json:"rounds" about:"in each of which end_to_end is measured without and with an admin API"`
	Concurrency    int     `json:"handler_concurrency" about:"handlers at once, and messages fetched ahead"`
	Conditions
	Each  []AdminRequest `json:"each"`
	Round []AdminRound   `json:"each_round"`
}

// AdminRequest holds the latencies of one kind of request.
type AdminRequest struct {
	Request string  `json:"request"`
	P50     float64 `json:"p50_ms"`
	P99     float64 `json:"p99_ms"`
}

// AdminRound holds the rates of one round. Each round is reported, because a median hides bimodal results.
type AdminRound struct {
	Round   int     `json:"round"`
	Without float64 `json:"end_to_end_per_s"`
	With    float64 `json:"end_to_end_admin_per_s"`
}

// RunAdmin measures an admin API that runs in a child process. It stores cfg.Stored events, of which cfg.Failures have
// failed, and cfg.Commands failed commands. It then sends cfg.Requests requests of each kind and replays the failed
// events in two batches. Finally it measures, cfg.Rounds times, how much an idle admin API slows a backlog of
// cfg.Events events.
//
// All of these settings must be at least 1. Failures must be at least 4, and Stored at least twice Failures.
func RunAdmin(ctx context.Context, cfg Config) (Admin, error) {
	b := newBench(cfg)
	r := Admin{Events: cfg.Stored, Failures: cfg.Failures, Commands: cfg.Commands, Requests: cfg.Requests, Backlog: cfg.Events, Rounds: cfg.Rounds,
		Concurrency: b.Concurrency, Round: make([]AdminRound, cfg.Rounds)}
	steps := []step{{"admin", func(ctx context.Context, p *phase) error { return b.admin(ctx, p, &r) }}}
	for i := range r.Round {
		round := &r.Round[i]
		round.Round = i + 1
		without := step{fmt.Sprintf("without_%d", i+1), func(ctx context.Context, p *phase) error {
			err := b.endToEnd(ctx, p)
			round.Without = b.result.EndToEnd
			return err
		}}
		with := step{fmt.Sprintf("with_%d", i+1), func(ctx context.Context, p *phase) error {
			if _, err := p.startAdmin(ctx); err != nil {
				return err
			}
			err := b.endToEnd(ctx, p)
			round.With = b.result.EndToEnd
			return err
		}}
		pair := []step{without, with}
		if i%2 == 1 {
			slices.Reverse(pair)
		}
		steps = append(steps, pair...)
	}
	if err := b.measure(ctx, steps...); err != nil {
		return Admin{}, err
	}
	r.summarize()
	r.RSS = round(b.peakRSS["admin admin"], 1)
	r.Conditions = b.result.Conditions
	return r, nil
}

// summarize computes the medians over the rounds, and the throughput lost to the admin API.
func (r *Admin) summarize() {
	var without, with, cost []float64
	for i, one := range r.Round {
		without = append(without, one.Without)
		with = append(with, one.With)
		cost = append(cost, 100*(1-one.With/one.Without))
		r.Round[i].Without = round(one.Without, 0)
		r.Round[i].With = round(one.With, 0)
	}
	r.EndToEnd = round(median(without), 0)
	r.EndToEndAdmin = round(median(with), 0)
	r.Cost = round(median(cost), 2)
	r.CostSpread = round(spread(cost), 2)
}

func (b *bench) admin(ctx context.Context, p *phase, r *Admin) error {
	if err := p.makeDurable(ctx); err != nil {
		return err
	}
	if err := b.fillStored(ctx); err != nil {
		return err
	}
	began := time.Now()
	api, err := p.startAdmin(ctx)
	if err != nil {
		return err
	}
	r.Start = round(time.Since(began).Seconds(), 2)
	b.logf("start_s %.2f", r.Start)
	if err := b.measureRequests(ctx, api, r); err != nil {
		return err
	}
	return b.measureReplays(ctx, p, api, r)
}

// measureReplays replays half of the failed events with relay and handlers stopped, and half with them running.
func (b *bench) measureReplays(ctx context.Context, p *phase, api *adminClient, r *Admin) error {
	var err error
	if r.Replay, err = b.replayBatch(ctx, api, failedTypes[0]); err != nil {
		return err
	}
	b.logf("replay_per_s %.0f", r.Replay)
	var handled atomic.Int64
	if err := p.startHandlers(ctx, func(context.Context, mesh.Delivery[[]byte]) error { handled.Add(1); return nil }); err != nil {
		return err
	}
	if err := p.startRelay(ctx); err != nil {
		return err
	}
	if err := b.awaitReplayed(ctx, failedTypes[1]); err != nil {
		return err
	}
	before, began := handled.Load(), time.Now()
	if r.ReplayWorking, err = b.replayBatch(ctx, api, failedTypes[1]); err != nil {
		return err
	}
	if err := b.awaitReplayed(ctx, ""); err != nil {
		return err
	}
	r.Handled = round(perSecond(int(handled.Load()-before), time.Since(began)), 0)
	b.logf("replay_working_per_s %.0f, replay_handled_per_s %.0f", r.ReplayWorking, r.Handled)
	return p.stopRelay() // the measurement is over, so the relay need not clean up the acked messages
}

// replayBatch replays the failed events of one type, and returns the events replayed per second.
func (b *bench) replayBatch(ctx context.Context, api *adminClient, eventType string) (rate float64, err error) {
	began := time.Now()
	var job struct {
		ID                                  string
		State                               string
		Total, Done, Replayed, RefusedCount int
	}
	err = api.call(ctx, "POST", "/events/replay-batch", map[string]any{"filter": map[string]any{"status": outbox.StatusFailed, "eventType": eventType}, "reason": "bench"}, &job)
	if err != nil {
		return 0, err
	}
	id := job.ID
	err = await(ctx, "events to be replayed", 10*time.Millisecond, func() (int, error) {
		if err := api.call(ctx, "GET", "/jobs/"+id, nil, &job); err != nil {
			return 0, err
		}
		if job.State == "running" {
			return 1 + job.Total - job.Done, nil
		}
		return 0, nil
	})
	if err == nil && (job.State != "succeeded" || job.Replayed == 0 || job.RefusedCount > 0) {
		err = fmt.Errorf("a batch that replays %s: %+v", eventType, job)
	}
	return round(perSecond(job.Replayed, time.Since(began)), 0), err
}

// awaitReplayed waits until every failed event is dispatched, except the events of the given type.
func (b *bench) awaitReplayed(ctx context.Context, exceptType string) error {
	return await(ctx, "replayed events to be dispatched", 50*time.Millisecond, func() (n int, err error) {
		err = b.pool.QueryRow(ctx, `select count(*) from `+b.table("outbox")+` where tracked_status is not null and event_type <> $1`, exceptType).Scan(&n)
		if err != nil {
			return 0, fmt.Errorf("count rows: %w", err)
		}
		return n, nil
	})
}

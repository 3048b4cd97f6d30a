package bench

import (
	"context"
	"fmt"
	"sync/atomic"
)

// Bare holds the results and conditions of RunBare. Scripts read the JSON keys.
type Bare struct {
	BareEndToEndRatio float64 `json:"bare_end_to_end_ratio" about:"bare_end_to_end_per_s over raw_publish_per_s"`
	BareRelayRatio    float64 `json:"bare_relay_ratio" about:"bare_relay_per_s over raw_publish_per_s"`
	EndToEndRatio     float64 `json:"end_to_end_ratio" about:"end_to_end_per_s over raw_publish_per_s"`
	RelayRatio        float64 `json:"relay_ratio" about:"relay_per_s over raw_publish_per_s"`
	EndToEndOfBare    float64 `json:"end_to_end_of_bare" about:"end_to_end_per_s over bare_end_to_end_per_s"`
	RelayOfBare       float64 `json:"relay_of_bare" about:"relay_per_s over bare_relay_per_s"`
	RawPublish        float64 `json:"raw_publish_per_s" about:"messages published and acked, by a plain asynchronous publisher"`
	BareRelay         float64 `json:"bare_relay_per_s" about:"events of a backlog sent and marked by a bare loop"`
	Relay             float64 `json:"relay_per_s" about:"events of a backlog sent by the relay"`
	BareEndToEnd      float64 `json:"bare_end_to_end_per_s" about:"events of a backlog sent, handled and settled by bare loops"`
	EndToEnd          float64 `json:"end_to_end_per_s" about:"events of a backlog sent, handled and settled by the mesh"`
	Events            int     `json:"events" about:"in each phase"`
	Concurrency       int     `json:"handler_concurrency" about:"handlers of the mesh at once, and messages fetched ahead"`
	CPUComparison
	Conditions
	Costs []Cost `json:"cpu,omitempty"`
}

// RunBare measures the throughput of loops that do the mesh's work without its guarantees, next to the mesh itself. It needs Events.
func RunBare(ctx context.Context, cfg Config) (Bare, error) {
	cfg.Phases = []string{"raw", "relay", "bare_relay", "end_to_end", "bare_end_to_end"}
	r, err := Run(ctx, cfg)
	if err != nil {
		return Bare{}, err
	}
	return Bare{
		BareEndToEndRatio: round(r.BareEndToEnd/r.RawPublish, 3), BareRelayRatio: round(r.BareRelay/r.RawPublish, 3),
		EndToEndRatio: r.EndToEndRatio, RelayRatio: r.RelayRatio, EndToEndOfBare: r.EndToEndOfBare, RelayOfBare: r.RelayOfBare,
		RawPublish: r.RawPublish, BareRelay: r.BareRelay, Relay: r.Relay, BareEndToEnd: r.BareEndToEnd, EndToEnd: r.EndToEnd,
		Events: r.Events, Concurrency: r.Concurrency, CPUComparison: r.CPUComparison, Conditions: r.Conditions, Costs: r.Costs,
	}, nil
}

// bareRelay measures how fast a [BareRelay] publishes a backlog while no handler runs.
func (b *bench) bareRelay(ctx context.Context, p *phase, mode string, rate *float64) (err error) {
	*rate, err = b.publishBacklog(ctx, p, b.Events, func(ctx context.Context) error { return p.startBareRelay(ctx, mode) })
	if err == nil {
		b.logf("%s_per_s %.0f", p.name, *rate)
	}
	return err
}

// bareEndToEnd measures how fast a [BareRelay] and bareHandlers publish, handle and settle a backlog.
func (b *bench) bareEndToEnd(ctx context.Context, p *phase) (err error) {
	var handled atomic.Int64
	if err := p.startBareHandlers(ctx, &handled, nil); err != nil {
		return fmt.Errorf("start bare handlers: %w", err)
	}
	b.result.BareEndToEnd, err = b.settleBacklog(ctx, p, &handled, func(ctx context.Context) error { return p.startBareRelay(ctx, bareSettles) })
	return err
}

// bareLatency measures the time from commit to handler with a [BareRelay] and bareHandlers.
func (b *bench) bareLatency(ctx context.Context, p *phase) (err error) {
	w := newStopwatch(b.scheduledEvents())
	if err := p.startBareHandlers(ctx, new(atomic.Int64), w.enter); err != nil {
		return fmt.Errorf("start bare handlers: %w", err)
	}
	if err := p.startAndProbeRelay(ctx, w, func(ctx context.Context) error { return p.startBareRelay(ctx, bareListens) }); err != nil {
		return err
	}
	b.result.BareLatencyP50, b.result.BareLatencyP99, err = p.timeSchedule(ctx, w)
	return err
}

func (p *phase) startBareRelay(ctx context.Context, mode string) error {
	return p.startRelayProcess(ctx, bareReady, "bare-relay", "--way", mode)
}

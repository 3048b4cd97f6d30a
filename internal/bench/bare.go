package bench

import (
	"context"
	"fmt"
	"sync/atomic"
)

// Bare is what RunBare measured, and under which conditions. Scripts read the JSON keys.
type Bare struct {
	BareEndToEndRatio float64 `json:"bare_end_to_end_ratio" about:"bare_end_to_end_per_s over raw_publish_per_s"`
	BareRelayRatio    float64 `json:"bare_relay_ratio" about:"bare_relay_per_s over raw_publish_per_s"`
	EndToEndRatio     float64 `json:"end_to_end_ratio" about:"end_to_end_per_s over raw_publish_per_s"`
	RelayRatio        float64 `json:"relay_ratio" about:"relay_per_s over raw_publish_per_s"`
	EndToEndOfBare    float64 `json:"end_to_end_of_bare" about:"end_to_end_per_s over bare_end_to_end_per_s"`
	RelayOfBare       float64 `json:"relay_of_bare" about:"relay_per_s over bare_relay_per_s"`
	RawPublish        float64 `json:"raw_publish_per_s" about:"messages published and acked, by a plain asynchronous publisher"`
	BareRelay         float64 `json:"bare_relay_per_s" about:"events of a backlog published and marked by a bare loop"`
	Relay             float64 `json:"relay_per_s" about:"events of a backlog published by the relay"`
	BareEndToEnd      float64 `json:"bare_end_to_end_per_s" about:"events of a backlog published, handled and settled by bare loops"`
	EndToEnd          float64 `json:"end_to_end_per_s" about:"events of a backlog published, handled and settled by the mesh"`
	Events            int     `json:"events" about:"in each phase"`
	Concurrency       int     `json:"handler_concurrency" about:"handlers of the mesh at once, and messages fetched ahead"`
	Conditions
}

// RunBare measures the throughput of loops that do the mesh's work without its guarantees, next to the mesh itself. It needs Events.
func RunBare(ctx context.Context, cfg Config) (Bare, error) {
	b := newBench(cfg)
	r := Bare{Events: cfg.Events, Concurrency: handlerConcurrency}
	bareRelay := func(ctx context.Context, p *phase) error { return b.bareRelay(ctx, p, bareMarks, &r.BareRelay) }
	bareEndToEnd := func(ctx context.Context, p *phase) error { return b.bareEndToEnd(ctx, p, &r.BareEndToEnd) }
	raw := step{"raw", b.raw}
	err := b.measure(ctx, raw, step{"relay", b.relay}, step{"bare_relay", bareRelay}, raw,
		step{"bare_end_to_end", bareEndToEnd}, step{"end_to_end", b.endToEnd}, raw)
	if err != nil {
		return Bare{}, err
	}
	published := b.result.RawPublish
	r.BareEndToEndRatio, r.BareRelayRatio = round(r.BareEndToEnd/published, 3), round(r.BareRelay/published, 3)
	r.EndToEndRatio, r.RelayRatio = round(b.result.EndToEnd/published, 3), round(b.result.Relay/published, 3)
	r.EndToEndOfBare, r.RelayOfBare = round(b.result.EndToEnd/r.BareEndToEnd, 3), round(b.result.Relay/r.BareRelay, 3)
	r.RawPublish, r.Relay, r.EndToEnd = round(published, 0), round(b.result.Relay, 0), round(b.result.EndToEnd, 0)
	r.BareRelay, r.BareEndToEnd = round(r.BareRelay, 0), round(r.BareEndToEnd, 0)
	r.Conditions = b.result.Conditions
	return r, nil
}

// bareRelay has a bare loop publish a backlog that nobody handles.
func (b *bench) bareRelay(ctx context.Context, p *phase, way string, rate *float64) (err error) {
	*rate, err = b.publishBacklog(ctx, p, b.Events, func(ctx context.Context) error { return p.startBareRelay(ctx, way) })
	if err == nil {
		b.say("%s_per_s %.0f", p.name, *rate)
	}
	return err
}

// bareEndToEnd has bare loops take a backlog from its rows and back.
func (b *bench) bareEndToEnd(ctx context.Context, p *phase, rate *float64) (err error) {
	var handled atomic.Int64
	if err := p.startBareHandlers(ctx, &handled); err != nil {
		return fmt.Errorf("start bare handlers: %w", err)
	}
	*rate, err = b.settleBacklog(ctx, p, &handled, func(ctx context.Context) error { return p.startBareRelay(ctx, bareSettles) })
	return err
}

func (p *phase) startBareRelay(ctx context.Context, way string) error {
	return p.startRelayProcess(ctx, bareReady, "bare-relay", "--way", way)
}

package bench

import "context"

const maxRawSingles = 20_000 // fewer than other raw phases, because each message waits for the disk

// Always holds the results and conditions of RunAlways. Scripts read the JSON keys.
type Always struct {
	Ratio     float64 `json:"always_ratio" about:"relay_per_s over raw_batch_per_s"`
	RawBatch  float64 `json:"raw_batch_per_s" about:"messages published and acked in atomic batches, by a plain publisher"`
	RawSingle float64 `json:"raw_publish_per_s" about:"messages published and acked one by one, by a plain asynchronous publisher"`
	Relay     float64 `json:"relay_per_s" about:"events of a backlog sent by the relay"`
	BareRelay float64 `json:"bare_relay_per_s" about:"events of a backlog sent in atomic batches and marked by a bare loop"`
	BareRatio float64 `json:"bare_always_ratio" about:"bare_relay_per_s over raw_batch_per_s"`
	OfBare    float64 `json:"relay_of_bare" about:"relay_per_s over bare_relay_per_s"`
	MaxRSS    float64 `json:"max_rss_mb" about:"MiB, largest resident size of the relay's process"`
	Events    int     `json:"events" about:"of the backlog"`
	Batch     int     `json:"batch" about:"messages of an atomic batch"`
	AtOnce    int     `json:"batches_in_flight" about:"published and not yet acked"`
	Conditions
}

// RunAlways measures the relay's throughput with a NATS server that flushes to disk before it acks (sync_interval: always). It needs
// Events.
func RunAlways(ctx context.Context, cfg Config) (Always, error) {
	b := newBench(cfg)
	b.syncAlways = true
	r := Always{Events: cfg.Events, Batch: rawBatchSize, AtOnce: maxBatchesInFlight}
	raw := func(ctx context.Context, p *phase) error { return b.rawAlways(ctx, p, &r) }
	bare := func(ctx context.Context, p *phase) error {
		if err := b.allowBatches(ctx); err != nil {
			return err
		}
		return b.bareRelay(ctx, p, bareBatches, &r.BareRelay)
	}
	if err := b.measure(ctx, step{"raw", raw}, step{"relay", b.relay}, step{"bare_relay", bare}); err != nil {
		return Always{}, err
	}
	r.Ratio = round(b.result.Relay/r.RawBatch, 3)
	r.BareRatio = round(r.BareRelay/r.RawBatch, 3)
	r.OfBare = round(b.result.Relay/r.BareRelay, 3)
	r.RawBatch = round(r.RawBatch, 0)
	r.RawSingle = round(r.RawSingle, 0)
	r.Relay = round(b.result.Relay, 0)
	r.BareRelay = round(r.BareRelay, 0)
	r.MaxRSS = round(b.peakRSS["relay"], 1)
	r.Conditions = b.result.Conditions
	return r, nil
}

// rawAlways measures plain JetStream publishing, batched and single, on new streams in each round.
func (b *bench) rawAlways(ctx context.Context, p *phase, r *Always) error {
	variants := []struct {
		run    func(context.Context, int) (float64, error)
		n      int
		rates  []float64
		median *float64
		name   string
	}{
		{run: b.rawBatches, n: min(b.Events, maxRawMessages), median: &r.RawBatch, name: "raw_batch_per_s"},
		{run: b.rawPublish, n: min(b.Events, maxRawSingles), median: &r.RawSingle, name: "raw_publish_per_s"},
	}
	for range rawRounds {
		for i := range variants {
			if err := b.resetStreams(ctx); err != nil {
				return err
			}
			if err := b.allowBatches(ctx); err != nil {
				return err
			}
			// Create the handlers' durable first, as in the relay's phase.
			if err := p.makeDurable(ctx); err != nil {
				return err
			}
			rate, err := variants[i].run(ctx, variants[i].n)
			if err != nil {
				return err
			}
			variants[i].rates = append(variants[i].rates, rate)
		}
	}
	for _, variant := range variants {
		*variant.median = median(variant.rates)
		b.logf("%s %.0f, the median of %.0f", variant.name, *variant.median, variant.rates)
	}
	return nil
}

package bench

import "context"

// Memory holds the results and conditions of RunMemory. Scripts read the JSON keys.
type Memory struct {
	Ratio     float64 `json:"rss_ratio" about:"large_rss_mb over small_rss_mb"`
	SmallRSS  float64 `json:"small_rss_mb" about:"MiB, largest resident size of a relay that sends the small backlog"`
	LargeRSS  float64 `json:"large_rss_mb" about:"MiB, largest resident size with the large backlog"`
	SmallRate float64 `json:"small_relay_per_s" about:"events of the small backlog sent by the relay"`
	LargeRate float64 `json:"large_relay_per_s" about:"events of the large backlog sent by the relay"`
	Small     int     `json:"small_events" about:"rows of the small backlog"`
	Large     int     `json:"large_events" about:"rows of the large one"`
	Conditions
}

// RunMemory measures whether a relay's memory grows with its backlog. It compares a backlog of cfg.Events rows, at
// least 10, with a backlog a tenth of that size. No handlers run.
func RunMemory(ctx context.Context, cfg Config) (Memory, error) {
	const small, large = "small_backlog", "large_backlog"
	b := newBench(cfg)
	r := Memory{Small: cfg.Events / 10, Large: cfg.Events}
	backlog := func(name string, n int, rate *float64) step {
		return step{name, func(ctx context.Context, p *phase) (err error) {
			*rate, err = b.publishBacklog(ctx, p, n, p.startRelay)
			return err
		}}
	}
	if err := b.measure(ctx, backlog(small, r.Small, &r.SmallRate), backlog(large, r.Large, &r.LargeRate)); err != nil {
		return Memory{}, err
	}
	r.Ratio = round(b.peakRSS[large]/b.peakRSS[small], 3)
	r.SmallRSS = round(b.peakRSS[small], 1)
	r.LargeRSS = round(b.peakRSS[large], 1)
	r.SmallRate = round(r.SmallRate, 0)
	r.LargeRate = round(r.LargeRate, 0)
	r.Conditions = b.result.Conditions
	return r, nil
}

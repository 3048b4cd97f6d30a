package relay

import (
	"context"
	"sync/atomic"
	"time"
)

// A latency is the round-trip time to a server. Batch sizes grow with it, so that the relay spends the same share of
// its time waiting.
type latency struct{ shortest atomic.Int64 }

// measure keeps the shortest of eight pings, because a busy machine delays some. It ignores a failed ping: batches then
// stay small, and the loops that need the server report the error.
func (d *latency) measure(ctx context.Context, ping func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, ackTimeout)
	defer cancel()
	for i := range 8 {
		began := time.Now()
		if ping(ctx) != nil {
			return
		}
		if took := time.Since(began); i == 0 || took < d.roundTrip() {
			d.shortest.Store(int64(took))
		}
	}
}

func (d *latency) roundTrip() time.Duration { return time.Duration(d.shortest.Load()) }

// scale returns the factor, 1 to 8, by which batch sizes grow.
func (d *latency) scale() int {
	switch trip := d.roundTrip(); {
	case trip < time.Millisecond:
		return 1
	case trip < 4*time.Millisecond:
		return 2
	case trip < 16*time.Millisecond:
		return 4
	default:
		return 8
	}
}

// readLimit is how many rows one read returns. A configured batch size does not grow.
func (s *session) readLimit() int {
	if s.cfg.GrowBatchSize {
		return s.cfg.BatchSize * s.toPostgres.scale()
	}
	return s.cfg.BatchSize
}

package relay

import (
	"context"
	"sync/atomic"
	"time"
)

// A distance is the round trip to a server. Requests grow with it, so that the relay spends the same share of its time waiting.
type distance struct{ shortest atomic.Int64 }

// measure keeps the shortest of a few pings, since a busy machine makes some of them longer. A failed ping only leaves
// the requests small: the loops that need the server report the fault.
func (d *distance) measure(ctx context.Context, ping func(context.Context) error) {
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

func (d *distance) roundTrip() time.Duration { return time.Duration(d.shortest.Load()) }

// scale is the factor by which requests grow.
func (d *distance) scale() int {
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

// readMost is how many rows one read returns. A configured batch size does not grow.
func (s *session) readMost() int {
	if s.cfg.GrowBatchSize {
		return s.cfg.BatchSize * s.toPostgres.scale()
	}
	return s.cfg.BatchSize
}

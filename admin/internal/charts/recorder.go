package charts

import (
	"context"
	"time"
)

const purgeInterval = time.Hour

// A Recorder takes and stores one admin server's samples. It is not safe for concurrent use.
type Recorder struct {
	Store Store

	cohort   latencySample
	current  Point // this server's figures for the current minute
	saved    bool
	purgedAt time.Time
}

// Record takes a sample and stores the minute's figures if they changed. lastSeq is that of the outbox's newest row.
// failures is nil if they are unknown.
func (r *Recorder) Record(ctx context.Context, now time.Time, lastSeq int64, failures *Failures) error {
	if now.Sub(r.purgedAt) >= purgeInterval {
		if err := r.Store.purge(ctx, now); err != nil {
			return err
		}
		r.purgedAt = now
	}
	if minute := now.Truncate(time.Minute); !minute.Equal(r.current.At) {
		r.current = Point{At: minute}
		r.saved = false
	}
	handled, err := r.cohort.sample(ctx, r.Store, lastSeq)
	if err != nil {
		return err
	}
	if changed := r.current.merge(Point{Failures: failures, Latency: handled}); changed || !r.saved {
		err = r.Store.save(ctx, r.current)
		r.saved = err == nil
	}
	return err
}

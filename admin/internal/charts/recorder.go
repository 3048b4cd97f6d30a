package charts

import (
	"context"
	"time"
)

// A Recorder takes and stores one admin server's samples. It is not safe for concurrent use.
type Recorder struct {
	Store Store

	cohort  latencySample
	current Point // this server's figures for the current minute
	saved   bool
}

// Record takes a sample and stores the minute's figures if they changed. failures is nil if they are unknown.
func (r *Recorder) Record(ctx context.Context, now time.Time, failures *Failures) error {
	if minute := now.Truncate(time.Minute); !minute.Equal(r.current.At) {
		if err := r.Store.purge(ctx, now); err != nil {
			return err
		}
		r.current = Point{At: minute}
		r.saved = false
	}
	handled, err := r.cohort.sample(ctx, r.Store)
	if err != nil {
		return err
	}
	if changed := r.current.merge(Point{Failures: failures, Latency: handled}); changed || !r.saved {
		err = r.Store.save(ctx, r.current)
		r.saved = err == nil
	}
	return err
}

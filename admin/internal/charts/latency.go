package charts

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
)

const (
	maxNewPerSample = 200  // limit on the new events that one sample picks
	maxFollowed     = 2000 // limit on the unfinished events that each sample reads again
)

// A latencySample is a random cohort of the outbox's unfinished events. No index covers settled_at, so
// recently handled events cannot be queried. Following each sampled event until it finishes also counts the slow
// events, which matter most.
type latencySample struct {
	started bool
	lastSeq int64
	weights map[int64]int64 // how many events each sampled event represents, by seq
}

// sample adds some of the events written since the previous call, up to seq last, to the cohort. It returns the
// latencies of the cohort's events that have been handled, and removes them.
func (c *latencySample) sample(ctx context.Context, s Store, last int64) (handled Histogram, err error) {
	if !c.started {
		*c = latencySample{started: true, lastSeq: last, weights: map[int64]int64{}}
	}
	c.pick(last)
	if len(c.weights) == 0 {
		return nil, nil
	}
	// The lateral limit forces one index lookup for each event, whatever the statistics say.
	rows, err := s.DB.Query(ctx, s.Schema.SQL(`
		select o.* from unnest($1::bigint[]) followed, lateral (
			select seq, status = 'dispatched', extract(epoch from coalesce(settled_at, created_at) - created_at)::float8
			from {{schema}}.outbox
			where seq = followed and status <> 'skipped' and (status <> 'failed' or next_retry_at is not null) limit 1) o`),
		slices.Collect(maps.Keys(c.weights)))
	if err != nil {
		return nil, fmt.Errorf("charts: read the sampled events: %w", err)
	}
	var seq int64
	var done bool
	var seconds float64
	unsettled := map[int64]int64{}
	_, err = pgx.ForEachRow(rows, []any{&seq, &done, &seconds}, func() error {
		if done {
			handled.add(time.Duration(seconds*float64(time.Second)), c.weights[seq])
		} else {
			unsettled[seq] = c.weights[seq]
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("charts: read the sampled events: %w", err)
	}
	c.weights = unsettled
	return handled, nil
}

// pick samples the events up to seq last. It picks at random, because a fixed stride could always hit the same event of
// a transaction.
func (c *latencySample) pick(last int64) {
	stride := (last-c.lastSeq)/maxNewPerSample + 1
	for from := c.lastSeq + 1; from <= last; from += stride {
		size := min(stride, last-from+1)
		c.weights[from+rand.Int64N(size)] = size
	}
	c.lastSeq = last
	// Thin out a cohort that is too large. The remaining events take over the weight of the dropped ones.
	for floor := int64(2); len(c.weights) > maxFollowed; floor *= 2 {
		for seq, weight := range c.weights {
			if rand.Int64N(floor) < weight {
				c.weights[seq] = max(weight, floor)
			} else {
				delete(c.weights, seq)
			}
		}
	}
}

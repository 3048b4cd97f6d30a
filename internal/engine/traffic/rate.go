package traffic

import (
	"math"
	"slices"
	"sync"
	"time"
)

// A Rate is a moving average of events per second.
type Rate struct {
	value float64
	at    time.Time
}

const rateDecaySeconds = 0.5

// PerSecond returns the average at a time.
func (r *Rate) PerSecond(now time.Time) float64 {
	return r.value * math.Exp(-now.Sub(r.at).Seconds()/rateDecaySeconds)
}

// Add counts n events.
func (r *Rate) Add(now time.Time, n int) {
	*r = Rate{r.PerSecond(now) + float64(n)/rateDecaySeconds, now}
}

// addUpTo is Add with a limit on the average, so that a backlog is soon forgotten.
func (r *Rate) addUpTo(now time.Time, n int, limit float64) {
	r.Add(now, n)
	r.value = min(r.value, limit)
}

// Recent keeps the last five durations of a repeated operation. It is safe for concurrent use.
type Recent struct {
	mu     sync.Mutex
	last   []time.Duration
	middle time.Duration
}

// Add notes how long the operation took.
func (d *Recent) Add(took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last = append(d.last[max(len(d.last)-4, 0):], took)
	d.middle = slices.Sorted(slices.Values(d.last))[(len(d.last)-1)/2]
}

// Median returns 0 before the first operation.
func (d *Recent) Median() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.middle
}

package charts

import (
	"math"
	"time"
)

// bucketsPerDoubling is the number of buckets for each doubling of latency. Four keep a percentile within 9 % of its
// true value. Changing it invalidates the stored histograms.
const bucketsPerDoubling = 4

// A Histogram counts events by their latency. Bucket i ends at 2^(i/bucketsPerDoubling) ms. It is stored instead of
// percentiles, because histograms can be added up.
type Histogram []int64

func (h *Histogram) add(latency time.Duration, n int64) {
	ms := max(float64(latency)/float64(time.Millisecond), 1)
	h.addTo(int(math.Ceil(math.Log2(ms)*bucketsPerDoubling)), n)
}

func (h *Histogram) addTo(bucket int, n int64) {
	for len(*h) <= bucket {
		*h = append(*h, 0)
	}
	(*h)[bucket] += n
}

func (h *Histogram) merge(other Histogram) {
	for bucket, n := range other {
		h.addTo(bucket, n)
	}
}

// Count returns the number of events.
func (h Histogram) Count() (total int64) {
	for _, n := range h {
		total += n
	}
	return total
}

// Percentile returns the latency that a share of the events, from 0 to 1, did not exceed. It returns 0 if there are no
// events.
func (h Histogram) Percentile(share float64) time.Duration {
	left := share * float64(h.Count())
	for bucket, n := range h {
		left -= float64(n)
		if n > 0 && left <= 0 {
			return time.Duration(math.Exp2((float64(bucket)-0.5)/bucketsPerDoubling) * float64(time.Millisecond))
		}
	}
	return 0
}

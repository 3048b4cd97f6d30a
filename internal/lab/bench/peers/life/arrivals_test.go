package main

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestRandomArrivalsHaveExponentialGaps(t *testing.T) {
	const events, meanGap = 20_000, 50 * time.Millisecond
	times := randomArrivals(events, events*meanGap, 1)
	for _, gap := range []time.Duration{meanGap / 10, meanGap, 3 * meanGap} {
		longer := 0.0
		for i := 1; i < events; i++ {
			if times[i]-times[i-1] > gap {
				longer++
			}
		}
		got := longer / events
		want := math.Exp(-float64(gap) / float64(meanGap))
		if math.Abs(got-want) > 0.01 {
			t.Errorf("%.3f of the gaps exceed %s, want %.3f", got, gap, want)
		}
	}
}

func TestSeedDecidesRandomArrivals(t *testing.T) {
	first := randomArrivals(20, time.Second, 1)
	if !slices.Equal(first, randomArrivals(20, time.Second, 1)) {
		t.Error("one seed gave two schedules")
	}
	if slices.Equal(first, randomArrivals(20, time.Second, 2)) {
		t.Error("two seeds gave one schedule")
	}
}

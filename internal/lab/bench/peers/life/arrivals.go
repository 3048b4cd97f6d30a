package main

import (
	"math/rand/v2"
	"slices"
	"time"
)

// An arrivals function returns the times of events within a stage, in order. Equal seeds give equal times.
type arrivals func(events int, length time.Duration, seed uint64) []time.Duration

var arrivalsByName = map[string]arrivals{"even": evenArrivals, "random": randomArrivals}

func evenArrivals(events int, length time.Duration, _ uint64) []time.Duration {
	times := make([]time.Duration, events)
	for i := range times {
		times[i] = time.Duration(float64(length) * float64(i) / float64(events))
	}
	return times
}

// randomArrivals is a Poisson process with a given number of events, so even a short stage has its exact rate.
func randomArrivals(events int, length time.Duration, seed uint64) []time.Duration {
	random := rand.New(rand.NewPCG(1, seed))
	times := make([]time.Duration, events)
	for i := range times {
		times[i] = time.Duration(random.Int64N(int64(length)))
	}
	slices.Sort(times)
	return times
}

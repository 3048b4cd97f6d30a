package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/internal/retry"
)

// A group is a series of events, numbered from 0, that go to its aggregates in turn.
type group struct {
	name       string
	aggregates int
	written    int         // only its writer changes this
	fails      atomic.Bool // its handler exhausts each event

	mu          sync.Mutex
	arrivals    map[int]int // by aggregate
	handled     int
	first, last time.Time
}

// arrive counts an event, and returns an error unless it is the next one of its aggregate.
func (g *group) arrive(number int) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	aggregate := number % g.aggregates
	if want := aggregate + g.arrivals[aggregate]*g.aggregates; number != want {
		return fmt.Errorf("event %d of %s arrived in the place of event %d", number, g.name, want)
	}
	g.arrivals[aggregate]++
	g.handled++
	g.last = time.Now()
	if g.handled == 1 {
		g.first = g.last
	}
	return nil
}

func (g *group) await(ctx context.Context, events int) error {
	for {
		g.mu.Lock()
		handled := g.handled
		g.mu.Unlock()
		if handled >= events {
			return nil
		}
		if err := retry.Sleep(ctx, 2*time.Millisecond); err != nil {
			return fmt.Errorf("%w: %d of %d events have arrived", err, handled, events)
		}
	}
}

func (g *group) rate() (perSecond float64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return float64(g.handled-1) / g.last.Sub(g.first).Seconds()
}

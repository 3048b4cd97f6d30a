package traffic

import (
	"cmp"
	"time"
)

// A Gatherer decides whether a stage waits for more events before its next round. A round costs about as much for one
// event as for five, but each event waits for it. So every stage follows one rule: it waits for its window only while
// that window is expected to hold three events.
//
//	stage                      window             from, events a second
//	reading and copying        10 ms by default   300
//	settling rows              40 ms              75
//	reporting outcomes         50 ms              60
type Gatherer struct {
	Window time.Duration // the stage never waits if this is 0 or less
	Worth  float64       // replaces the three events, for tests with little traffic

	rate    Rate
	gathers bool
}

const (
	worthGathering = 3 // events in a window
	// resumeShare is the part of a threshold below which its effect ends. It is close to 1, because waiting adds latency.
	resumeShare = 0.75
)

// Add counts n events.
func (g *Gatherer) Add(now time.Time, n int) {
	if g.Window > 0 {
		g.rate.addUpTo(now, n, 2*cmp.Or(g.Worth, worthGathering)/g.Window.Seconds())
	}
}

// Gathers reports whether the stage waits.
func (g *Gatherer) Gathers(now time.Time) bool {
	fill := g.rate.PerSecond(now) * g.Window.Seconds() / cmp.Or(g.Worth, worthGathering)
	g.gathers = fill >= 1 || g.gathers && fill >= resumeShare
	return g.gathers
}

package relay

import (
	"time"
)

// maxRest is how long a flood waits for a router that makes no progress.
const maxRest = time.Second

// maxRouterLoad bounds a router's window, and the messages that it has received and not yet copied to the queues.
const maxRouterLoad = 1000

// A routerLoad follows the unacked messages of the router that sets a consumer's pace.
//
// A router is ordered. Messages that wait behind their aggregate free its prefetch, so it receives a flood much faster
// than it copies it, and a quiet tenant's event would wait in its memory. Other readers need no such bound: their
// unacked messages include retries, which delay nobody.
type routerLoad struct {
	fellAt time.Time // when they last fell by a tenth of the bound, or were within it
	peak   int       // their highest number since
}

// tooHigh reports whether the flood should rest. It does not wait for a router whose messages are stuck.
func (r *routerLoad) tooHigh(unacked int) bool {
	if r.peak <= maxRouterLoad || unacked <= max(r.peak-maxRouterLoad/10, maxRouterLoad) {
		*r = routerLoad{fellAt: time.Now()}
	}
	r.peak = max(r.peak, unacked)
	return unacked > maxRouterLoad && time.Since(r.fellAt) < maxRest
}

package access

import "golang.org/x/time/rate"

// A failedLoginLimit limits the concurrency and the rate of lookups of unknown tokens. Each lookup waits for NATS, and
// occupies a request slot that a caller with a valid token could use.
type failedLoginLimit struct {
	limiter *rate.Limiter
	slots   chan struct{} // one element for each lookup in progress
}

func newFailedLoginLimit(perSecond rate.Limit, burst, atOnce int) failedLoginLimit {
	return failedLoginLimit{rate.NewLimiter(perSecond, burst), make(chan struct{}, max(atOnce, 1))}
}

// enter reports whether a lookup may start. If so, the caller must call leave when the lookup ends.
func (l failedLoginLimit) enter() (leave func(), ok bool) {
	select {
	case l.slots <- struct{}{}:
	default:
		return nil, false
	}
	leave = func() { <-l.slots }
	if !l.limiter.Allow() {
		leave()
		return nil, false
	}
	return leave, true
}

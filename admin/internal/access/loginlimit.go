package access

import "golang.org/x/time/rate"

// A failedLoginLimit bounds the lookups of unknown tokens, at once and per second. Each lookup waits for NATS, and would
// take the place of a request whose token is known.
type failedLoginLimit struct {
	limiter *rate.Limiter
	slots   chan struct{} // holds one for each
}

func newFailedLoginLimit(perSecond rate.Limit, burst, atOnce int) failedLoginLimit {
	return failedLoginLimit{rate.NewLimiter(perSecond, burst), make(chan struct{}, max(atOnce, 1))}
}

// enter reports whether another one may be let in; then leave must be called.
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

package consume

import "jetmesh/internal/message/bounds"

// A Probe lets the end-to-end tests of package mesh wait for states of a pool that NATS does not show.
type Probe struct{ Pool *Pool }

// SetFaultPoint sets a function that is called between the steps of each delivery. Crash tests use it to kill the
// process at a chosen step.
func SetFaultPoint(fn func(name string)) { faultPoint = fn }

// Unanswered counts the deliveries that are not yet acked, nak'd or terminated.
func (p Probe) Unanswered() (n int) {
	p.Pool.mu.Lock()
	defer p.Pool.mu.Unlock()
	for _, r := range p.Pool.runners {
		n += len(r.heartbeats.list())
	}
	return n
}

// readFirstRunner calls fn with the first runner and returns the result. Before Run it returns the zero value.
func readFirstRunner[T any](p Probe, fn func(*runner) T) (value T) {
	p.Pool.mu.Lock()
	defer p.Pool.mu.Unlock()
	if len(p.Pool.runners) > 0 {
		value = fn(p.Pool.runners[0])
	}
	return value
}

// Taken counts the messages that the first subscription has received.
func (p Probe) Taken() int {
	return readFirstRunner(p, func(r *runner) int { return int(r.taken.Load()) })
}

// SawPause reports whether the first subscription knows that it is paused.
func (p Probe) SawPause() bool {
	return readFirstRunner(p, func(r *runner) bool { return r.gate.paused.Load() })
}

// AssumeNoPause lets the first subscription start handlers without asking NATS whether it is paused.
func (p Probe) AssumeNoPause() {
	readFirstRunner(p, func(r *runner) int64 { return r.gate.openUntil.Swap(int64(bounds.MaxWait)) })
}

// AwaitingLimit counts the first subscription's deliveries that wait for its Limit.
func (p Probe) AwaitingLimit() int {
	return readFirstRunner(p, func(r *runner) int { return r.limiter.Waiting() })
}

// KnowsDecision reports whether the process has read an operator's decision about an event.
func (p Probe) KnowsDecision(subscription, eventID string) bool {
	return p.Pool.decided.Has(subscription, eventID)
}

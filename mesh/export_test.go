package mesh

// SetFaultPoint is for processes that a test kills in the middle of a delivery.
func SetFaultPoint(fn func(name string)) { faultPoint = fn }

// Unanswered counts the deliveries that a running mesh keeps alive.
func (m *Mesh) Unanswered() (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.runners {
		n += len(r.snapshot())
	}
	return n
}

// ofRunner returns what fn reads of the first runner, or zero before Run.
func ofRunner[T any](m *Mesh, fn func(*runner) T) (value T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.runners) > 0 {
		value = fn(m.runners[0])
	}
	return value
}

// Taken counts the messages that the first subscription has received.
func (m *Mesh) Taken() int { return ofRunner(m, func(r *runner) int { return int(r.taken.Load()) }) }

// SawPause reports whether the first subscription knows that it is paused.
func (m *Mesh) SawPause() bool {
	return ofRunner(m, func(r *runner) bool { return r.gate.paused.Load() })
}

// AssumeNoPause lets the first subscription start handlers without news from NATS, until its next delivery.
func (m *Mesh) AssumeNoPause() {
	ofRunner(m, func(r *runner) int64 { return r.gate.openUntil.Swap(int64(maxWait)) })
}

// AwaitingLimit counts the first subscription's deliveries that wait for its Limit.
func (m *Mesh) AwaitingLimit() int {
	return ofRunner(m, func(r *runner) int {
		r.limiter.mu.Lock()
		defer r.limiter.mu.Unlock()
		return len(r.limiter.waiting)
	})
}

// KnowsDecision reports whether the process has read an operator's decision about an event.
func (m *Mesh) KnowsDecision(subscription, eventID string) bool {
	return m.decided.has(subscription, eventID)
}

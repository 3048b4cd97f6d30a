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

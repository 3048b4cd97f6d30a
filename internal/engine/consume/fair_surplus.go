package consume

// A slow tenant's messages cannot start soon, and would fill the short prefetch of a fair process. So the process pulls
// past this surplus. The relay stops sending more of an unordered tenant's events. An ordered subscription gets them all,
// since the relay cannot tell which merely wait behind their aggregate, and it drops their content from memory.

// maxSurplus bounds an unordered subscription's surplus, as prefetchBytes does. It has room for what the relay sends to
// about thirty tenants. Beyond it all tenants wait.
func (s *Subscription) maxSurplus() int { return max(64*s.Concurrency, 1000) }

// checkSurplusLocked makes a slow tenant's queue surplus.
func (s *slots) checkSurplusLocked(t *tenant) {
	if t.surplus || !t.hasSlowCall && !t.isFailing() || s.r.sub.Batches != nil {
		return
	}
	// A tenant that seems alone may hide others: behind its ordered retries, or behind the surplus of a former process.
	mayHideOthers := s.r.order != nil && (t.isFailing() || len(t.first) > s.windowLocked())
	if s.sharesLocked() || mayHideOthers {
		s.waiting.change(t, func() { t.surplus = true })
	}
}

// prefetchedLocked counts the waiting deliveries that take up room in the prefetch.
func (s *slots) prefetchedLocked() int {
	if s.r.order != nil {
		return s.waiting.first - s.waiting.surplus
	}
	return s.waiting.first - min(s.waiting.surplus, s.shares.surplusRoom)
}

// resizeSurplusLocked lets an unordered surplus grow by a step. A relay before 0.7 does not stop sending, and it keeps as
// many messages in the stream as were pulled just before. After a quick pull up to the bound, those would block all
// tenants for hours.
func (s *slots) resizeSurplusLocked() {
	if s.r.order != nil {
		return
	}
	bound, bytes := s.r.sub.maxSurplus(), 0
	for _, t := range s.waiting.turn {
		if !t.surplus {
			continue
		}
		for _, d := range t.first {
			bytes += messageMemory(d.pulled.msg)
		}
	}
	if bytes > 0 {
		bound = min(bound, prefetchBytes/(bytes/s.waiting.surplus))
	}
	s.shares.surplusRoom = min(min(s.waiting.surplus, s.shares.surplusRoom)+3*s.r.sub.Concurrency, bound)
	s.shares.overflows = s.waiting.surplus > bound
}

// hasSurplus reports whether events wait because their tenant's calls are slow.
func (s *slots) hasSurplus() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting.surplus > 0
}

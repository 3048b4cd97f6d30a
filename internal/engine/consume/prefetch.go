package consume

import (
	"context"
	"math"
	"slices"
	"time"
)

// prefetch decides how many messages a runner pulls beyond those that it is handling. With slow handlers the runner
// pulls only Concurrency more, which leaves most messages to other processes. With fast handlers it pulls as many as
// they handled in the last prefetchTime, or in prefetchRoundTrips round trips if that is longer. The slots' mutex
// guards all fields.
type prefetch struct {
	asked           time.Time // time of the latest pull request
	received, bytes int       // messages and bytes received since the latest pull request
	resized         time.Time
	handled         int // messages handled since the last resize

	waits  [4]time.Duration // time to the first message of recent requests; the shortest is the round trip
	recent float64          // messages handled recently, with exponential decay
	extra  int              // messages to take beyond twice Concurrency
}

const (
	prefetchTime       = 100 * time.Millisecond
	prefetchRoundTrips = 4
	maxRoundTrip       = 250 * time.Millisecond // a longer wait means an empty stream, not a slow network

	// With a nearby server, prefetch.extra is at most nearPrefetchFactor times Concurrency. With a distant server it
	// may grow to one message for each prefetchStep of the round trip, within prefetchBytes of memory.
	nearPrefetchFactor = 7
	prefetchStep       = time.Microsecond
	prefetchBytes      = 16 << 20

	// maxSurplusMessageWait is how long messages that were pulled only to hide the round trip may wait for a slot.
	maxSurplusMessageWait = 5 * time.Second
)

// nearWindow is the largest number of messages that a runner pulls from a nearby server.
func (s *Subscription) nearWindow() int { return (2 + nearPrefetchFactor) * s.Concurrency }

// arrived records a message that takes size bytes of memory.
func (p *prefetch) arrived(size int, now time.Time) {
	if p.received == 0 {
		copy(p.waits[1:], p.waits[:])
		p.waits[0] = min(now.Sub(p.asked), maxRoundTrip)
	}
	p.received++
	p.bytes += size
}

// ask records that a pull request was sent.
func (p *prefetch) ask(now time.Time) {
	p.asked = now
	p.received = 0
	p.bytes = 0
}

// resize adapts the prefetch to the handlers' speed and the round trip.
func (p *prefetch) resize(sub *Subscription, now time.Time) {
	trip := slices.Min(p.waits[:])
	// Use a count, not a rate: slow handlers that finish at the same moment would look fast.
	age := float64(max(now.Sub(p.resized), 1)) / float64(max(prefetchTime, prefetchRoundTrips*trip))
	faded := -math.Expm1(-age)
	p.recent = p.recent*(1-faded) + float64(p.handled)*faded/age

	limit := nearPrefetchFactor * sub.Concurrency
	if p.received > 0 {
		limit = max(limit, min(int(trip/prefetchStep), prefetchBytes/(p.bytes/p.received)))
	}
	p.extra = min(max(int(p.recent)-sub.Concurrency, 0), limit)
	p.resized = now
	p.handled = 0
}

// awaitPrefetch waits until there is enough room for a request, and returns the number of messages to ask for.
func (s *slots) awaitPrefetch(ctx context.Context) int {
	for {
		s.mu.Lock()
		now := time.Now()
		if s.hasRoomLocked() {
			s.prefetch.resize(s.r.sub, now) // the handlers may have become slow
		}
		room := s.requestLocked()
		if room > 0 {
			s.prefetch.ask(now)
		}
		s.mu.Unlock()
		if room > 0 {
			return room
		}
		select {
		case <-s.freed:
		case <-ctx.Done():
			return 0
		}
	}
}

func (s *slots) windowLocked() int { return 2*s.r.sub.Concurrency + s.prefetch.extra }

func (s *slots) roomLocked() int {
	if s.r.gate.paused.Load() {
		return s.windowLocked() // while paused, an open pull request detects a resume or a deleted durable
	}
	return s.windowLocked() - s.busy - s.storing - s.prefetchedLocked()
}

// requestLocked returns how many messages the runner should ask for now, or 0.
func (s *slots) requestLocked() int {
	room, paused := s.roomLocked(), s.r.gate.paused.Load()
	if 4*room < s.windowLocked() || !paused && !s.r.budget.allows() {
		return 0
	}
	if s.r.sub.FairBy == "" || paused {
		return room
	}
	return min(room, s.fairRoomLocked())
}

func (s *slots) hasRoomLocked() bool { return s.requestLocked() > 0 }

func (s *slots) signalFreed() {
	trySend(s.freed, struct{}{})
}

// hasRoom reports whether the runner has room for more messages and has not stopped.
func (s *slots) hasRoom() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.stopped && s.hasRoomLocked()
}

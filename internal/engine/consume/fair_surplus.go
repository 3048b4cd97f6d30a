package consume

import (
	"context"
	"time"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
)

// A slow tenant's messages cannot start soon, and would fill the short prefetch of a fair process. So the process pulls
// past this surplus. The relay stops sending more of that tenant's events.

// maxSurplus bounds the surplus, as prefetchBytes does. It has room for what the relay sends to
// about thirty tenants. Beyond it all tenants wait.
func (s *Subscription) maxSurplus() int { return max(64*s.Concurrency, 1000) }

// checkSurplusLocked makes a slow tenant's queue surplus.
func (s *slots) checkSurplusLocked(t *tenant) {
	if !t.surplus && t.isSlow() && s.sharesLocked() {
		s.waiting.change(t, func() { t.surplus = true })
	}
}

// endSurplusLocked lets the queue of a tenant that has recovered count again, if it drains within about a second.
func (s *slots) endSurplusLocked(t *tenant) {
	if t.surplus && !t.isSlow() && len(t.waiting) <= int(time.Second/prefetchTime)*int(s.prefetch.recent) {
		s.waiting.change(t, func() { t.surplus = false })
	}
}

// prefetchedLocked counts the waiting deliveries that take up room in the prefetch.
func (s *slots) prefetchedLocked() int {
	return s.waiting.all - min(s.waiting.surplus, s.surplus.size)
}

// surplusRoom says how much of the surplus the process pulls past. The slots' mutex guards it.
//
// The relay bounds a tenant's messages in all processes together. A process whose calls hang must not collect them all
// while another process could handle them. So beside other processes, the room is only Concurrency, unless a larger one
// helps: other tenants' calls succeed here, or no other process pulls.
type surplusRoom struct {
	size      int
	overflows bool // the surplus is at its bound, so an idle slot would only slow the pull towards other tenants

	lastDelivery uint64
	peerAt       time.Time // when another process was last found to get messages
	helpedAt     time.Time // when a quick tenant's call last succeeded beside a surplus
	blocked      chan struct{}
}

const helpMemory = 10 * time.Second

// noteDelivery finds other processes by the gaps in the durable's delivery numbers.
func (room *surplusRoom) noteDelivery(number uint64) {
	if room.lastDelivery != 0 && number != room.lastDelivery+1 {
		room.peerAt = time.Now()
	}
	room.lastDelivery = number
}

// needsMoreRoomLocked reports whether the process may pull past more without asking NATS.
func (s *slots) needsMoreRoomLocked() bool {
	isAlone := time.Since(s.surplus.peerAt) > 3*s.r.sub.AckWait // a blocked process pulls again after each AckWait
	return isAlone || time.Since(s.surplus.helpedAt) < helpMemory
}

// resizeSurplusLocked adapts the room. It grows only by a step, because a relay that has not noticed the slow tenant yet
// keeps as many messages in the stream as were pulled just before. After a quick pull up to the bound, those would block
// all tenants for hours.
func (s *slots) resizeSurplusLocked(mayGrow bool) {
	bound, bytes := s.r.sub.maxSurplus(), 0
	for _, t := range s.waiting.turn {
		if !t.surplus {
			continue
		}
		for _, d := range t.waiting {
			bytes += d.memory
		}
	}
	if bytes > 0 {
		bound = min(bound, prefetchBytes/(bytes/s.waiting.surplus))
	}
	size := min(s.waiting.surplus, s.surplus.size)
	if mayGrow && s.waiting.surplus > 0 {
		size += 3 * s.r.sub.Concurrency
	}
	s.surplus.size = min(max(size, s.r.sub.Concurrency), bound)
	s.surplus.overflows = s.waiting.surplus > bound
	if !mayGrow && !s.surplus.overflows && s.waiting.surplus > s.surplus.size {
		trySend(s.surplus.blocked, struct{}{})
	}
}

// growSurplusInStalls enlarges the room whenever the surplus blocks this process, and no other process pulls either.
func (s *slots) growSurplusInStalls(ctx context.Context) {
	look := func() (deliveries uint64, isPulled bool) {
		ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
		defer cancel()
		info, err := s.r.registry.DurableInfo(ctx, s.r.durableName())
		if err != nil {
			return 0, true // the next review asks again
		}
		return info.Delivered.Consumer, info.NumWaiting > 0
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.surplus.blocked:
		}
		// The stall counts from the last delivery, so that it ends after about slowCall wherever in the watch it began.
		var last uint64
		for still := 0; s.isBlockedBySurplus(); still++ {
			deliveries, isPulled := look()
			if isPulled {
				break
			}
			if deliveries != last {
				last = deliveries
				still = 0
			}
			if still == stallLooks {
				s.growSurplus()
				break
			}
			if retry.Sleep(ctx, slowCall/stallLooks) != nil {
				return
			}
		}
	}
}

const stallLooks = 4

func (s *slots) isBlockedBySurplus() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting.surplus > s.surplus.size
}

func (s *slots) growSurplus() {
	s.mu.Lock()
	s.resizeSurplusLocked(true)
	s.mu.Unlock()
	s.signalFreed()
}

// hasSurplus reports whether events wait because their tenant's calls are slow.
func (s *slots) hasSurplus() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting.surplus > 0
}

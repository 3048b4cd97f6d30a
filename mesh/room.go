package mesh

import (
	"context"
	"time"
)

// ahead is how many messages a process takes beyond what it handles at once: as many again as Concurrency, so that slow
// handlers keep nothing from other processes; of fast ones what they get through in aheadTime, since the answer to each request
// waits on the server behind what is being published meanwhile.
type ahead struct {
	handled int // since the last request
	asked   time.Time
	more    int // than Concurrency
}

const (
	aheadTime = 100 * time.Millisecond
	aheadMost = 7 // times Concurrency, more
)

// ask notes a request for messages.
func (a *ahead) ask(concurrency int, now time.Time) {
	if took := now.Sub(a.asked); !a.asked.IsZero() && took > 0 {
		pace := float64(a.handled) * float64(aheadTime) / float64(took)
		a.more = int(min(max(pace-float64(concurrency), 0), float64(aheadMost*concurrency)))
	}
	a.handled, a.asked = 0, now
}

// awaitRoom waits until a round trip to the server is worth its while and returns the number of
// messages to ask for.
func (r *runner) awaitRoom(ctx context.Context) int {
	for {
		r.mu.Lock()
		room := r.roomLocked()
		enough := room >= r.leastRoomLocked()
		if enough && r.order == nil {
			r.ahead.ask(r.sub.Concurrency, time.Now())
			room = max(r.roomLocked(), r.leastRoomLocked()) // by the pace of now: they may have become slow
		}
		r.mu.Unlock()
		if enough {
			return room
		}
		select {
		case <-r.freed:
		case <-ctx.Done():
			return 0
		}
	}
}

func (r *runner) roomLocked() int {
	if r.order != nil && r.order.doubt != nil {
		return 2 * r.sub.Concurrency // no handler starts, and makes room, before the missing messages are here
	}
	return 2*r.sub.Concurrency + r.ahead.more - r.busy - len(r.waiting)
}

func (r *runner) leastRoomLocked() int { return (2*r.sub.Concurrency + r.ahead.more + 3) / 4 }

func (r *runner) tellFreed() {
	select {
	case r.freed <- struct{}{}:
	default:
	}
}

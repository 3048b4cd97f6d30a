package consume

import (
	"sync"
	"time"

	"jetmesh/internal/engine/ledger"
)

const (
	longDelay = 30 * time.Second
	// decidedDelay gives an operator time to store the record, which follows the decision.
	decidedDelay = 2 * time.Second
	// maxHandedOver bounds the redeliveries that the next process reads before new events.
	maxHandedOver = 1000
)

// delayedMessages are those that this process has nak'd with a long delay, by event id. If an operator replays or skips
// such an event, its old message would look like a backlog, and hold up trimming, until the delay ends.
type delayedMessages struct{ byEvent sync.Map }

type delayedMessage struct {
	ackSubject    string
	generation    int
	until         time.Time
	streamCreated time.Time
	recorded      bool // the failure record has the delay too, so an early delivery does not run
}

// recallDecided shortens the delay of the messages that the decisions supersede. Their next delivery acks them.
func (r *runner) recallDecided(decisions []ledger.Decision) {
	for _, decision := range decisions {
		value, _ := r.delayed.byEvent.Load(decision.EventID)
		m, found := value.(delayedMessage)
		if !found || m.generation >= decision.Generation {
			continue
		}
		r.delayed.byEvent.Delete(decision.EventID)
		r.shortenDelay(m)
	}
}

// handOverDelayed passes the delayed messages to the next process, since a replay often follows a deploy. That process
// delays them again by their records.
func (r *runner) handOverDelayed() {
	left := maxHandedOver
	for _, value := range r.delayed.byEvent.Range {
		if m := value.(delayedMessage); left > 0 && m.recorded && time.Until(m.until) > longDelay {
			r.shortenDelay(m)
			left--
		}
	}
}

func (r *runner) shortenDelay(m delayedMessage) {
	if time.Until(m.until) > decidedDelay && m.streamCreated.Equal(r.streamCreatedAt()) {
		_ = r.pool.bus.Conn.Publish(m.ackSubject, delayedNak(decidedDelay)) // after a failure the delay stays
	}
}

func (all *delayedMessages) forgetDue() {
	for id, value := range all.byEvent.Range {
		if time.Now().After(value.(delayedMessage).until) {
			all.byEvent.CompareAndDelete(id, value)
		}
	}
}

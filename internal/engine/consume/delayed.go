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
)

// delayedMessages are those that this process has nak'd with a long delay, by event id. If an operator replays or skips
// such an event, its old message would look like a backlog, and hold up trimming, until the delay ends.
type delayedMessages struct{ byEvent sync.Map }

type delayedMessage struct {
	ackSubject    string
	generation    int
	until         time.Time
	streamCreated time.Time
}

// nakAfter returns the answer that brings the message back after delay, or soon after an operator's decision.
func (d *delivery) nakAfter(delay time.Duration) func(message) error {
	if delay >= longDelay && d.ordered == nil {
		d.r.delayed.byEvent.Store(d.event.ID, delayedMessage{d.pulled.msg.Reply, d.event.Generation, time.Now().Add(delay), d.streamCreated})
	}
	return nakAfter(delay)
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
		if time.Until(m.until) > decidedDelay && m.streamCreated.Equal(r.streamCreatedAt()) {
			_ = r.pool.bus.Conn.Publish(m.ackSubject, delayedNak(decidedDelay)) // after a failure the delay stays
		}
	}
}

func (all *delayedMessages) forgetDue() {
	for id, value := range all.byEvent.Range {
		if time.Now().After(value.(delayedMessage).until) {
			all.byEvent.CompareAndDelete(id, value)
		}
	}
}

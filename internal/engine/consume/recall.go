package consume

import (
	"jetmesh/internal/engine/recall"
)

// newRecall returns the runner's member of the recall protocol, which has the server redeliver lost messages before
// AckWait has passed.
func (r *runner) newRecall() *recall.Member {
	return r.pool.recalls.Member(recall.Config{Subscription: r.sub.Name, Durable: r.durableName(), AckWait: r.sub.AckWait, Held: r.held})
}

// held lists the stream sequences of the messages that are not acked or nak'd yet.
func (r *runner) held() (sequences []uint64) {
	// slots.take holds this lock from its call of Withholds until the message is listed, so no accepted message is
	// missed.
	r.slots.mu.Lock()
	defer r.slots.mu.Unlock()
	for _, d := range r.heartbeats.list() {
		sequences = append(sequences, d.meta.Sequence.Stream)
	}
	return sequences
}

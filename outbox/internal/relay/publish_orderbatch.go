package relay

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// One event per round trip is slow for a busy aggregate. An atomic batch keeps the order too, since the stream never
// stores one of its messages without the earlier ones.
const (
	batchCost   = 4 * time.Millisecond   // the server's time for a batch of any size
	publishCost = 100 * time.Microsecond // of a single publish and its ack, beside the round trip
)

// takeFollowers removes the queued events that go in one batch with the first of their aggregate. It takes none where single
// publishes are faster: those of different aggregates overlap, while the server takes batches one after the other.
func (p *publisher) takeFollowers(first *item) []*item {
	g, key := &p.gate, first.aggregate()
	queue := g.queues[key]
	n := min(len(queue), batchMost-1, p.s.cfg.MaxInFlight-p.inFlightMessages()-1)
	saved := time.Duration(n) * (p.s.toNATS.roundTrip() + publishCost)
	if saved < time.Duration(len(g.through))*batchCost || p.s.pace.never || time.Since(g.refusedAt) < refusedFor {
		return nil
	}
	// The server does not answer a batch with a message that is too large for the stream.
	limit := int(p.stream.CachedInfo().Config.MaxMsgSize)
	fits := func(it *item) bool { return !it.row.settled && (limit <= 0 || it.event.NeededMaxPayload() <= limit) }
	var followers []*item
	for _, it := range queue[:n] {
		if !fits(first) || !fits(it) {
			break
		}
		followers = append(followers, it)
	}
	if n = len(followers); n == 0 {
		return nil
	}
	if g.queues[key] = queue[n:]; n == len(queue) {
		delete(g.queues, key)
	}
	g.queued -= n
	g.through[key] = followers[n-1]
	first.leads = true
	p.tellRoom()
	return followers
}

// requeue takes back an aggregate's batch that was not acked. Its first event is repeated alone, and the others wait behind it again.
// Should the batch still arrive after that, the server refuses it for the duplicate.
func (p *publisher) requeue(batch []outgoing, err error) {
	g, first := &p.gate, batch[0].it
	key := first.aggregate()
	var queue []*item
	for _, o := range batch[1:] {
		queue = append(queue, o.it)
	}
	g.queued += len(queue)
	g.through[key], g.queues[key], g.refusedAt = first, append(queue, g.queues[key]...), time.Now()
	if atomicDisabled(err) {
		p.s.pace.refused(err, g.refusedAt)
	}
	first.leads = false
	first.tries++
	p.again(first, 0)
	p.room.Broadcast()
}

func atomicDisabled(err error) bool {
	api, ok := errors.AsType[*jetstream.APIError](err)
	return ok && api.ErrorCode == codeAtomicDisabled
}

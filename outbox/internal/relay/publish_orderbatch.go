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
	publishCost = 100 * time.Microsecond // time for a single publish and its ack, excluding the round trip
)

// takeFollowers removes the queued events that will share an atomic batch with first. It takes none if single publishes
// are faster: single publishes of different aggregates overlap, but the server processes batches serially.
func (p *publisher) takeFollowers(first *item) []*item {
	g := &p.gate
	key := first.aggregate()
	queue := g.queues[key]
	n := min(len(queue), maxBatch-1, p.s.cfg.MaxInFlight-p.inFlightMessages()-1)
	saved := time.Duration(n) * (p.s.toNATS.roundTrip() + publishCost)
	if saved < time.Duration(len(g.current))*batchCost || p.s.mode.unsupported || time.Since(g.refusedAt) < batchRetryBase {
		return nil
	}
	// The server never replies to a batch that contains a message too large for the stream.
	limit := int(p.stream.CachedInfo().Config.MaxMsgSize)
	fits := func(it *item) bool { return !it.row.settled && (limit <= 0 || it.event.NeededMaxPayload() <= limit) }
	var followers []*item
	for _, it := range queue[:n] {
		if !fits(first) || !fits(it) {
			break
		}
		followers = append(followers, it)
	}
	n = len(followers)
	if n == 0 {
		return nil
	}
	g.queues[key] = queue[n:]
	if n == len(queue) {
		delete(g.queues, key)
	}
	g.queued -= n
	g.current[key] = followers[n-1]
	first.leadsBatch = true
	p.signalRoom()
	return followers
}

// requeue handles an aggregate's failed batch: it repeats the first event alone and queues the others behind it. If the
// batch still arrives afterwards, the server rejects it because it contains a duplicate.
func (p *publisher) requeue(batch []outgoingMsg, err error) {
	g := &p.gate
	first := batch[0].it
	key := first.aggregate()
	var queue []*item
	for _, o := range batch[1:] {
		queue = append(queue, o.it)
	}
	g.queued += len(queue)
	g.current[key] = first
	g.queues[key] = append(queue, g.queues[key]...)
	g.refusedAt = time.Now()
	if atomicDisabled(err) {
		p.s.mode.refused(err, g.refusedAt)
	}
	first.leadsBatch = false
	first.tries++
	p.scheduleRepeat(first, 0)
	p.room.Broadcast()
}

func atomicDisabled(err error) bool {
	api, ok := errors.AsType[*jetstream.APIError](err)
	return ok && api.ErrorCode == codeAtomicDisabled
}

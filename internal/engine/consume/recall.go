package consume

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/recall"
)

// newRecall returns the runner's member of the recall protocol, which has the server redeliver lost messages before
// AckWait has passed.
func (r *runner) newRecall() *recall.Member {
	return r.pool.recalls.Member(recall.Config{Subscription: r.sub.Name, Durable: r.durableName(), AckWait: r.sub.AckWait, Ordered: r.sub.Ordered, Held: r.held})
}

// held lists the stream sequences of an unordered subscription's messages that are not acked or nak'd yet.
func (r *runner) held() (sequences []uint64) {
	// slots.take holds this lock from its call of Withholds until the message is listed, so no accepted message is
	// missed.
	r.slots.mu.Lock()
	defer r.slots.mu.Unlock()
	for _, d := range r.heartbeats.list() {
		sequences = append(sequences, d.pulled.sequence())
	}
	return sequences
}

// sequence returns the message's stream sequence, or 0 if it has none.
func (p *pulledMsg) sequence() uint64 {
	meta, _ := p.Metadata() // prepare reports the error
	return meta.Sequence.Stream
}

// breaks counts the reconnects and leader changes in which deliveries may have been lost.
func (r *runner) breaks() uint64 { return r.bus.Conn.Stats().Reconnects + r.recall.Interruptions() }

// recall asks the server to redeliver the durable's unacked messages now instead of after AckWait. Unless all is true,
// it asks only for the messages that this process does not hold. Only the lease holder may call it. If the request
// fails, the server still redelivers the messages after AckWait.
func (o *order) recall(ctx context.Context, info *jetstream.ConsumerInfo, all bool) {
	if info.NumAckPending == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, o.r.sub.AckWait)
	defer cancel()
	naks := recall.Naks{Bus: o.r.bus, Durable: info, Body: nakBody, Choose: func(first, last uint64) ([]uint64, error) { return o.missing(first, last, all) }}
	err := o.r.recall.RepeatAcks(ctx) // an event whose ack was lost must not run again
	if err == nil {
		err = naks.Send(ctx, info.AckFloor.Stream+1, info.Delivered.Stream)
	}
	if err != nil {
		o.r.log.Debug().Err(err).Msg("cannot recall unacked messages")
	}
}

// missing returns the stream sequences between first and last that [order.recall] must nak.
func (o *order) missing(first, last uint64, all bool) (sequences []uint64, err error) {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	if !o.holdsLeaseLocked() {
		return nil, errors.New("the lease has ended")
	}
	// Skip handled messages, also those of an earlier lease: their acks are coming, and a nak would run them twice.
	handled := map[uint64]bool{}
	for _, d := range o.r.heartbeats.list() {
		if d.ordered.succeeded {
			handled[d.ordered.seq] = true
		}
	}
	for seq := first; seq <= last; seq++ {
		if !handled[seq] && (all || o.lanes.bySeq[seq] == nil) {
			sequences = append(sequences, seq)
		}
	}
	return sequences, nil
}

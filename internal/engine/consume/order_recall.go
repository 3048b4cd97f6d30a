package consume

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/registry"
	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/jsx/streamread"
)

// nakBatchSize is the number of naks sent before the server must confirm them.
const nakBatchSize = 1024

// recall has the server redeliver the durable's unacked messages now instead of after AckWait: all of them, or only those that
// this process does not hold. Only the lease holder may do that.
//
// The server does not tell which messages are unacked, but it ignores a nak for any other. So recall naks the sequences between
// ack floor and last delivery, and skips long stretches that match none of the durable's filters. If it fails, AckWait still applies.
func (o *order) recall(ctx context.Context, info *jetstream.ConsumerInfo, all bool) {
	if info.NumAckPending == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, o.r.sub.AckWait)
	defer cancel()
	next := map[string]uint64{}
	for _, filter := range registry.FiltersOf(info.Config) {
		next[filter] = 0
	}
	for from, last := info.AckFloor.Stream+1, info.Delivered.Stream; from <= last; from += nakBatchSize {
		var err error
		if last-from >= nakBatchSize {
			from, err = o.nextMatch(ctx, next, from)
		}
		if from > last {
			return
		}
		if err == nil {
			err = o.nakRange(ctx, info, from, min(from+nakBatchSize-1, last), all)
		}
		if err != nil {
			o.r.log.Debug().Err(err).Msg("cannot recall unacked messages")
			return
		}
	}
}

// nextMatch returns the first stream sequence at or after from that matches a filter. next caches the result for each
// filter.
func (o *order) nextMatch(ctx context.Context, next map[string]uint64, from uint64) (uint64, error) {
	stream, err := o.events(ctx)
	if err != nil {
		return 0, err
	}
	first := uint64(math.MaxUint64)
	for filter := range next {
		if next[filter] < from {
			asking, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
			msg, err := streamread.First(asking, stream, filter, from)
			cancel()
			if err != nil {
				return 0, err
			}
			next[filter] = math.MaxUint64
			if msg != nil {
				next[filter] = msg.Sequence
			}
		}
		if first = min(first, next[filter]); first-from < nakBatchSize {
			return from, nil // the match is within one chunk, so the other filters cannot change the result
		}
	}
	return first, nil
}

// nakRange naks the sequences from first to last, and waits until the server has processed them.
func (o *order) nakRange(ctx context.Context, info *jetstream.ConsumerInfo, first, last uint64, all bool) error {
	var sequences []uint64
	o.r.mu.Lock()
	live := o.liveLocked()
	// Skip handled messages, also those of an earlier lease: their acks are coming, and a nak would run them twice.
	handled := map[uint64]bool{}
	for _, d := range o.r.active {
		if d.ordered.succeeded {
			handled[d.ordered.seq] = true
		}
	}
	for seq := first; seq <= last; seq++ {
		if !handled[seq] && (all || o.lanes.bySeq[seq] == nil) {
			sequences = append(sequences, seq)
		}
	}
	o.r.mu.Unlock()
	if !live {
		return errors.New("the lease has ended")
	}
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	for i, seq := range sequences {
		// The numbers are delivery count, stream sequence, delivery number, time and pending. The server accepts any
		// delivery number above the ack floor.
		subject := fmt.Sprintf("$JS.ACK.%s.%s.1.%d.%d.0.0", info.Stream, info.Name, seq, info.Delivered.Consumer)
		var err error
		if i < len(sequences)-1 {
			err = o.r.bus.Conn.Publish(subject, nakBody)
		} else {
			_, err = o.r.bus.JS.Request(ctx, subject, nakBody)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

package recall

import (
	"context"
	"fmt"
	"math"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
)

// chunkSize is the number of naks sent before the server must confirm them.
const chunkSize = 1024

// Naks has the server redeliver a durable's unacked messages before their AckWait ends.
type Naks struct {
	Bus     *bus.Bus
	Durable *jetstream.ConsumerInfo
	Body    []byte // the nak, with or without a delay
	// Choose returns the sequences from first to last that are to be nak'd. It is called just before each chunk is sent.
	Choose func(first, last uint64) ([]uint64, error)
}

// Send naks stream sequences from first to last, and waits until the server has processed them. It skips long stretches
// that match none of the durable's filters.
func (n Naks) Send(ctx context.Context, first, last uint64) error {
	events := &streamread.Handle{JS: n.Bus.JS, Stream: n.Durable.Stream}
	next := map[string]uint64{}
	for _, filter := range registry.FiltersOf(n.Durable.Config) {
		next[filter] = 0
	}
	for from := first; from <= last; from += chunkSize {
		if last-from >= chunkSize {
			if err := events.Use(ctx, func(s jetstream.Stream) (err error) {
				from, err = nextMatch(ctx, s, next, from)
				return err
			}); err != nil || from > last {
				return err
			}
		}
		sequences, err := n.Choose(from, min(from+chunkSize-1, last))
		if err == nil {
			err = send(ctx, n.Bus, n.Durable, sequences, n.Body)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// NakLatest naks the unacked messages among a durable's latest thousand stream sequences, whoever holds them. It needs
// no permission to read the stream.
func NakLatest(ctx context.Context, b *bus.Bus, durable *jetstream.ConsumerInfo) error {
	var sequences []uint64
	last := durable.Delivered.Stream
	for seq := max(durable.AckFloor.Stream, last-min(last, chunkSize)) + 1; seq <= last; seq++ {
		sequences = append(sequences, seq)
	}
	return send(ctx, b, durable, sequences, []byte("-NAK"))
}

// nextMatch returns the first stream sequence at or after from that matches a filter. next caches the result for each
// filter.
func nextMatch(ctx context.Context, stream jetstream.Stream, next map[string]uint64, from uint64) (uint64, error) {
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
		first = min(first, next[filter])
		if first-from < chunkSize {
			return from, nil // the match is within one chunk, so the other filters cannot change the result
		}
	}
	return first, nil
}

// send acks or naks messages by their stream sequences, and waits until the server has processed them.
func send(ctx context.Context, b *bus.Bus, durable *jetstream.ConsumerInfo, sequences []uint64, body []byte) error {
	if len(sequences) == 0 || ctx.Err() != nil {
		return ctx.Err()
	}
	// The numbers are delivery count, stream sequence, delivery number, time and pending. The server accepts any
	// delivery number above the ack floor.
	subject := func(seq uint64) string {
		return fmt.Sprintf("$JS.ACK.%s.%s.1.%d.%d.0.0", durable.Stream, durable.Name, seq, durable.Delivered.Consumer)
	}
	for _, seq := range sequences {
		if err := b.Conn.Publish(subject(seq), body); err != nil {
			return err
		}
	}
	// A heartbeat for a sequence that no stream reaches changes nothing, and the server confirms it in its turn.
	_, err := b.JS.RequestWithTimeout(ctx, natsconn.PublishTimeout, subject(math.MaxInt64/10), []byte("+WPI"))
	return err
}

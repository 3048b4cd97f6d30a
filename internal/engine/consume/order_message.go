package consume

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh/event"
)

// An orderedMsg is a [message] that the active process of an ordered subscription buffers until it is acked. Heartbeats
// keep it alive meanwhile. Its content can be dropped from memory and read from the stream again. After a failure it is
// not nak'd, but waits for the retry in this process. If the server redelivers it, the ack goes to the reply subject of
// the latest delivery.
type orderedMsg struct {
	o             *order
	key           aggregateKey
	seq           uint64    // stream sequence
	streamCreated time.Time // creation time of the stream
	incarnation   uint64    // changes when the durable is recreated; see [recall.Member.Incarnation]
	id            string    // event id
	tenant        string    // the value of the header FairBy
	size          int       // bytes of memory, with its content

	arrival   atomic.Pointer[latestDelivery]
	acked     atomic.Bool // the message was acked or terminated
	postponed atomic.Bool // see [delivery.notePostponement]
	hasFailed atomic.Bool // before it was postponed

	// The slots' mutex guards the following fields while the message waits. While the message is being handled, the
	// handler's goroutine owns them.
	subject       string
	header        nats.Header
	data          []byte
	loaded        bool
	readAt        time.Time // when the content was loaded
	interruptions uint64    // the runner's count of disconnects and stalls at arrival or at the last attempt's end
	tries         int       // earlier attempts in this process
	due           time.Time // earliest time of the next attempt
	heapIndex     int       // 1 + the index in lanes.waiting; 0 if it is not there
	delivery      *delivery // the delivery that is handling the message, if any
	succeeded     bool      // the message's handler has succeeded
	reported      reportedWait
}

// A latestDelivery is the reply subject and metadata of a message's latest delivery.
type latestDelivery struct {
	reply string
	meta  metadata
}

// Metadata returns the message's metadata, with this process's local retries counted as deliveries.
func (h *orderedMsg) Metadata() (metadata, error) {
	meta := h.arrival.Load().meta
	meta.NumDelivered += uint64(h.tries)
	return meta, nil
}

func (h *orderedMsg) Data() []byte         { return h.data }
func (h *orderedMsg) Headers() nats.Header { return h.header }
func (h *orderedMsg) Subject() string      { return h.subject }

func (h *orderedMsg) answer(text string) error {
	if err := h.o.r.bus.Conn.Publish(h.arrival.Load().reply, []byte(text)); err != nil {
		return fmt.Errorf("mesh: answer message %d: %w", h.seq, err)
	}
	return nil
}

// end acks or terminates the message.
func (h *orderedMsg) end(text string) error {
	err := h.answer(text)
	h.acked.Store(err == nil)
	return err
}

func (h *orderedMsg) Ack() error        { return h.end("+ACK") }
func (h *orderedMsg) Nak() error        { return h.answer("-NAK") }
func (h *orderedMsg) InProgress() error { return h.answer("+WPI") }

// TermWithReason terminates the message. The reason appears in the server's advisory.
func (h *orderedMsg) TermWithReason(reason string) error { return h.end("+TERM " + reason) }

// NakWithDelay keeps the message buffered until the next attempt is due. If the message is no longer buffered, it is
// nak'd, and the next lease holder takes the delay from the failure record.
func (h *orderedMsg) NakWithDelay(delay time.Duration) error {
	if h.o.scheduleRetry(h, delay) {
		return nil
	}
	return h.Nak()
}

// unload drops the message's content, which the stream still has.
func (h *orderedMsg) unload() {
	h.header = nil
	h.data = nil
	h.loaded = false
}

// read fetches the message from the stream. It returns nil if the message is gone.
func (h *orderedMsg) read(ctx context.Context) (*jetstream.RawStreamMsg, error) {
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	stream, err := h.o.events(ctx)
	if err != nil {
		return nil, err
	}
	msg, err := stream.GetMsg(ctx, h.seq)
	if large, ok := errors.AsType[*natsconn.TooLargeError](err); ok {
		msg = large.Head
		err = nil
		msg.Header = registry.StandIn(msg)
	}
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("mesh: fetch message %d: %w", h.seq, err)
	}
	if e, err := event.ParseMessage(msg.Header, msg.Data); h.id != "" && (err != nil || e.ID != h.id) {
		return nil, nil // the stream was recreated, and this sequence is another event
	}
	return msg, nil
}

// reloadLocked restores the content of an unloaded message.
func (h *orderedMsg) reloadLocked(msg *jetstream.RawStreamMsg) {
	h.header = msg.Header
	h.data = msg.Data
	h.loaded = true
	h.readAt = time.Now()
	if h.o.lanes.bySeq[h.seq] == h { // the lease may have ended meanwhile
		h.o.lanes.loaded += h.size
	}
}

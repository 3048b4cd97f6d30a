package consume

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/natsconn"
	"jetmesh/mesh/event"
)

// A held is one message of an ordered subscription in the hands of its active process, from the
// moment it was taken until it was answered; the server is told that it lives all that time. It
// is a [message] that can put its content down and fetch it again, is never given back for
// a later attempt, and answers to the latest of its deliveries.
type held struct {
	o      *order
	key    laneKey
	seq    uint64    // in the stream
	stream time.Time // when the stream was created
	cseq   uint64    // of its first delivery to this process
	id     string    // of the event
	size   int       // bytes of memory, with its content

	at atomic.Pointer[arrival]

	// Guarded by the runner's mutex while the message waits; its handler's own while it runs.
	subject string
	header  nats.Header
	data    []byte
	loaded  bool
	signs   uint64    // of the runner, when it was taken or its last attempt ended
	tries   int       // earlier attempts in this process
	due     time.Time // not before
	waits   int       // 1 + its place among the waiting heads; 0: none
	by      *delivery // its attempt that is not over
	passed  bool      // its handler succeeded
}

// An arrival is how a message was delivered last.
type arrival struct {
	reply string
	meta  metadata
}

// Metadata counts the attempts of this process as deliveries.
func (h *held) Metadata() (metadata, error) {
	meta := h.at.Load().meta
	meta.NumDelivered += uint64(h.tries)
	return meta, nil
}

func (h *held) Data() []byte         { return h.data }
func (h *held) Headers() nats.Header { return h.header }
func (h *held) Subject() string      { return h.subject }

func (h *held) answer(text string) error {
	if err := h.o.r.bus.Conn.Publish(h.at.Load().reply, []byte(text)); err != nil {
		return fmt.Errorf("mesh: answer message %d: %w", h.seq, err)
	}
	return nil
}

func (h *held) Ack() error        { return h.answer("+ACK") }
func (h *held) Nak() error        { return h.answer("-NAK") }
func (h *held) InProgress() error { return h.answer("+WPI") }

// TermWithReason ends the message; the reason stands in the server's advisory.
func (h *held) TermWithReason(reason string) error { return h.answer("+TERM " + reason) }

// NakWithDelay keeps the message here until the next attempt is due. A message that is not
// held any more goes to the next holder, which waits as the record says.
func (h *held) NakWithDelay(delay time.Duration) error {
	if h.o.putOff(h, delay) {
		return nil
	}
	return h.Nak()
}

// putDown drops the content, which the stream still has.
func (h *held) putDown() { h.header, h.data, h.loaded = nil, nil, false }

// load fetches the content of a message that was put down, before its handler runs. It
// reports false if the message is no more, or ctx ended.
func (d *delivery) load(ctx context.Context) bool {
	h := d.held
	if h == nil {
		return true
	}
	if signs := d.r.signs(); signs != h.signs {
		// It waited here while the server may have heard nothing of this process: the record knows more.
		d.r.mu.Lock()
		h.signs, d.signs = signs, signs
		h.tries++
		d.r.mu.Unlock()
	}
	if h.loaded {
		return true
	}
	defer h.o.readAhead(ctx, h)()
	var msg *jetstream.RawStreamMsg
	ok := d.r.pool.persist(ctx, "fetch message "+strconv.FormatUint(h.seq, 10), func() (err error) {
		msg, err = h.read(ctx)
		return err
	})
	switch {
	case !ok:
		d.r.forget(d)
		return false
	case msg == nil:
		// Purged, or lost with its stream: its row is published again, and the events waiting behind it
		// may be lost too. The server redelivers its remaining messages in the next term.
		h.o.void(fmt.Errorf("message %d is gone", h.seq))
		d.r.forget(d)
		return false
	}
	d.r.mu.Lock()
	h.pickUpLocked(msg)
	d.r.mu.Unlock()
	return true
}

// read fetches the message from the stream. It returns nil if the message is gone.
func (h *held) read(ctx context.Context) (*jetstream.RawStreamMsg, error) {
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	stream, err := h.o.events(ctx)
	if err != nil {
		return nil, err
	}
	msg, err := stream.GetMsg(ctx, h.seq)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("mesh: fetch message %d: %w", h.seq, err)
	}
	if e, err := event.ParseMessage(msg.Header, msg.Data); h.id != "" && (err != nil || e.ID != h.id) {
		return nil, nil // another stream has taken the place of the one it was delivered from
	}
	return msg, nil
}

// pickUpLocked restores the content of a message that was put down.
func (h *held) pickUpLocked(msg *jetstream.RawStreamMsg) {
	h.header, h.data, h.loaded = msg.Header, msg.Data, true
	if h.o.lanes.bySeq[h.seq] == h { // the term may have ended meanwhile
		h.o.lanes.loaded += h.size
	}
}

package consume

import (
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// A message is the subset of [jetstream.Msg] that a delivery uses. It is a [pulledMsg] or, in an ordered subscription,
// an [orderedMsg].
type message interface {
	Metadata() (metadata, error)
	Subject() string
	Headers() nats.Header
	Data() []byte
	Ack() error
	Nak() error
	NakWithDelay(time.Duration) error
	InProgress() error
	TermWithReason(string) error
}

// A pulledMsg is a message as a [puller] received it.
type pulledMsg struct {
	nc  *nats.Conn
	msg *nats.Msg

	mu       sync.Mutex
	answered bool
	acked    bool // the answer was an ack or a termination
}

// messageOverhead estimates the bytes that a message's parsed headers and its delivery occupy.
const messageOverhead = 1500

// messageMemory estimates the bytes that a message occupies until it is acked.
func messageMemory(msg *nats.Msg) int { return msg.Size() + messageOverhead }

// metadata describes a delivery. The server encodes it in the message's reply subject.
type metadata struct {
	Sequence     jetstream.SequencePair
	NumDelivered uint64
	Timestamp    time.Time // when the stream stored the message
}

func metadataOf(msg *nats.Msg) (metadata, error) {
	m, err := msg.Metadata()
	if err != nil {
		return metadata{}, fmt.Errorf("mesh: reply subject %.100q: %w", msg.Reply, err)
	}
	return metadata{jetstream.SequencePair(m.Sequence), m.NumDelivered, m.Timestamp}, nil
}

func (p *pulledMsg) Metadata() (metadata, error) { return metadataOf(p.msg) }

func (p *pulledMsg) Subject() string      { return p.msg.Subject }
func (p *pulledMsg) Headers() nats.Header { return p.msg.Header }
func (p *pulledMsg) Data() []byte         { return p.msg.Data }

var ackBody, nakBody, progressBody = []byte("+ACK"), []byte("-NAK"), []byte("+WPI")

func (p *pulledMsg) Ack() error        { return p.send(ackBody, true) }
func (p *pulledMsg) Nak() error        { return p.send(nakBody, true) }
func (p *pulledMsg) InProgress() error { return p.send(progressBody, false) }

func (p *pulledMsg) NakWithDelay(delay time.Duration) error {
	if delay <= 0 {
		return p.Nak()
	}
	return p.send(delayedNak(delay), true)
}

func delayedNak(delay time.Duration) []byte {
	return fmt.Appendf(nil, `-NAK {"delay":%d}`, delay.Nanoseconds())
}

func (p *pulledMsg) TermWithReason(reason string) error { return p.send([]byte("+TERM "+reason), true) }

// send publishes an ack, nak, termination or heartbeat. All but the heartbeat are final. After a final answer it sends
// nothing more, because a heartbeat after a nak would replace the nak's delay with AckWait.
func (p *pulledMsg) send(body []byte, final bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.answered {
		return jetstream.ErrMsgAlreadyAckd
	}
	err := p.nc.Publish(p.msg.Reply, body)
	p.answered = final && err == nil
	if p.answered {
		p.acked = body[0] == '+'
	}
	return err
}

package consume

import (
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// A message is what a [puller] has received, or one event of it; see [run].
type message struct {
	nc  *nats.Conn
	raw *nats.Msg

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

// wasNakked reports whether the message has got a nak.
func (p *message) wasNakked() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.answered && !p.acked
}

func (p *message) Subject() string      { return p.raw.Subject }
func (p *message) Headers() nats.Header { return p.raw.Header }
func (p *message) Data() []byte         { return p.raw.Data }

var ackBody, nakBody, progressBody = []byte("+ACK"), []byte("-NAK"), []byte("+WPI")

func (p *message) Ack() error        { return p.send(ackBody, true) }
func (p *message) Nak() error        { return p.send(nakBody, true) }
func (p *message) InProgress() error { return p.send(progressBody, false) }

func (p *message) NakWithDelay(delay time.Duration) error {
	if delay <= 0 {
		return p.Nak()
	}
	return p.send(delayedNak(delay), true)
}

func delayedNak(delay time.Duration) []byte {
	return fmt.Appendf(nil, `-NAK {"delay":%d}`, delay.Nanoseconds())
}

func (p *message) TermWithReason(reason string) error { return p.send([]byte("+TERM "+reason), true) }

// send publishes an ack, nak, termination or heartbeat. All but the heartbeat are final. After a final answer it sends
// nothing more, because a heartbeat after a nak would replace the nak's delay with AckWait.
func (p *message) send(body []byte, final bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.answered {
		return jetstream.ErrMsgAlreadyAckd
	}
	err := p.nc.Publish(p.raw.Reply, body)
	p.answered = final && err == nil
	if p.answered {
		p.acked = body[0] == '+'
	}
	return err
}

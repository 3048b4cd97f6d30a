package mesh

import (
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// A message is the part of [jetstream.Msg] that a delivery uses: a [pulled] or, in an ordered subscription, a [held].
type message interface {
	Metadata() (*jetstream.MsgMetadata, error)
	Subject() string
	Headers() nats.Header
	Data() []byte
	Ack() error
	Nak() error
	NakWithDelay(time.Duration) error
	InProgress() error
	TermWithReason(string) error
}

// A pulled is a message that a [puller] received.
type pulled struct {
	nc  *nats.Conn
	msg *nats.Msg

	mu       sync.Mutex
	answered bool
}

func (p *pulled) Metadata() (*jetstream.MsgMetadata, error) {
	m, err := p.msg.Metadata()
	if err != nil {
		return nil, err
	}
	return &jetstream.MsgMetadata{
		Sequence:     jetstream.SequencePair{Consumer: m.Sequence.Consumer, Stream: m.Sequence.Stream},
		NumDelivered: m.NumDelivered, NumPending: m.NumPending, Timestamp: m.Timestamp, Stream: m.Stream, Consumer: m.Consumer,
	}, nil
}

func (p *pulled) Subject() string      { return p.msg.Subject }
func (p *pulled) Headers() nats.Header { return p.msg.Header }
func (p *pulled) Data() []byte         { return p.msg.Data }
func (p *pulled) Reply() string        { return p.msg.Reply }

var ackBody, nakBody, progressBody = []byte("+ACK"), []byte("-NAK"), []byte("+WPI")

func (p *pulled) Ack() error        { return p.send(ackBody, true) }
func (p *pulled) Nak() error        { return p.send(nakBody, true) }
func (p *pulled) InProgress() error { return p.send(progressBody, false) }

func (p *pulled) NakWithDelay(delay time.Duration) error {
	if delay <= 0 {
		return p.Nak()
	}
	return p.send(fmt.Appendf(nil, `-NAK {"delay":%d}`, delay.Nanoseconds()), true)
}

func (p *pulled) TermWithReason(reason string) error { return p.send([]byte("+TERM "+reason), true) }

// send sends nothing after the final answer: "in progress" after a nak would replace the nak's delay by AckWait.
func (p *pulled) send(body []byte, final bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.answered {
		return jetstream.ErrMsgAlreadyAckd
	}
	err := p.nc.Publish(p.msg.Reply, body)
	p.answered = final && err == nil
	return err
}

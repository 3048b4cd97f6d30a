package streamread

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"
)

// heartbeatInterval is the idle heartbeat of pull requests. After two missed heartbeats the consumer is replaced. With
// the client's default, a follower would get no messages for 30 s after the consumer's server dies.
const heartbeatInterval = 5 * time.Second

// A consumer is an ephemeral JetStream consumer that delivers messages on a channel until it fails or is stopped.
type consumer struct {
	s        Source
	name     string
	pending  uint64 // messages pending when the consumer was created
	messages chan delivery
	failed   chan error // receives at most one error; no message follows it
	it       jetstream.MessagesContext
	stopPump context.CancelFunc
	pumping  sync.WaitGroup
}

type delivery struct {
	Message
	pending uint64 // messages still pending after this one
}

// newConsumer creates a consumer that starts at the stream sequence from.
func (s Source) newConsumer(ctx context.Context, stream jetstream.Stream, from uint64) (*consumer, error) {
	c := &consumer{s: s, name: "read_" + nuid.Next(), messages: make(chan delivery, 64), failed: make(chan error, 1)}
	made, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
		Name: c.name, FilterSubject: s.Subject, DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: from,
		AckPolicy: jetstream.AckNonePolicy, MaxDeliver: 1, HeadersOnly: s.HeadersOnly, MemoryStorage: true, Replicas: 1, InactiveThreshold: inactiveThreshold,
	})
	if err != nil {
		return nil, fmt.Errorf("read stream %s: make a consumer: %w", s.Stream, err)
	}
	c.pending = made.CachedInfo().NumPending
	if c.it, err = made.Messages(jetstream.PullMaxMessages(BatchSize(made, jetstream.DefaultMaxMessages)), jetstream.PullHeartbeat(heartbeatInterval)); err != nil {
		c.deleteFromServer(ctx)
		return nil, fmt.Errorf("read stream %s: %w", s.Stream, err)
	}
	pumping, stopPump := context.WithCancel(context.Background())
	c.stopPump = stopPump
	c.pumping.Go(func() { c.pump(pumping) })
	return c, nil
}

// pump forwards messages to c.messages. A gap in the consumer sequence means that a message was lost in transit, and
// fails the consumer.
func (c *consumer) pump(ctx context.Context) {
	fail := func(err error) { c.failed <- fmt.Errorf("read stream %s: %w", c.s.Stream, err) }
	for count := uint64(1); ; count++ {
		// Stop does not wake Next if the connection closed while the iterator was being made.
		msg, err := c.it.Next(jetstream.NextContext(ctx))
		if err != nil {
			fail(err)
			return
		}
		meta, err := msg.Metadata()
		if err != nil {
			fail(err)
			return
		}
		if meta.Sequence.Consumer != count {
			fail(fmt.Errorf("message %d of the consumer is missing", count))
			return
		}
		m := delivery{Message{Subject: msg.Subject(), Header: msg.Headers(), Data: msg.Data(), Seq: meta.Sequence.Stream, Time: meta.Timestamp}, meta.NumPending}
		select {
		case c.messages <- m:
		case <-ctx.Done():
			return
		}
	}
}

// stop stops the pump and deletes the consumer.
func (c *consumer) stop(ctx context.Context) {
	c.stopPump()
	c.it.Stop()
	c.pumping.Wait()
	c.deleteFromServer(ctx)
}

func (c *consumer) deleteFromServer(ctx context.Context) {
	if !c.s.JS.Conn().IsConnected() {
		return // the server deletes the consumer after inactiveThreshold
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = c.s.JS.DeleteConsumer(ctx, c.s.Stream, c.name) // if this fails, the server deletes the idle consumer later
}

package streamread

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"
)

// heartbeat of a consumer's server. After two that are missing another consumer is made: the client's default would leave a follower deaf
// for 30 s when that server dies.
const heartbeat = 5 * time.Second

// A consumer brings messages until it fails, or ends.
type consumer struct {
	s        Source
	name     string
	pending  uint64 // messages that it had to bring when it was made
	messages chan delivered
	failed   chan error // gets one error at most, and then no message follows
	it       jetstream.MessagesContext
	over     chan struct{}
	done     sync.WaitGroup
}

type delivered struct {
	Message
	left uint64 // messages that the consumer has after this one
}

// consume makes a consumer that begins at a sequence.
func (s Source) consume(ctx context.Context, stream jetstream.Stream, from uint64) (*consumer, error) {
	c := &consumer{s: s, name: "read_" + nuid.Next(), messages: make(chan delivered, 64), failed: make(chan error, 1), over: make(chan struct{})}
	made, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
		Name: c.name, FilterSubject: s.Subject, DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: from,
		AckPolicy: jetstream.AckNonePolicy, MaxDeliver: 1, HeadersOnly: s.HeadersOnly, MemoryStorage: true, Replicas: 1, InactiveThreshold: inactive,
	})
	if err != nil {
		return nil, fmt.Errorf("read stream %s: make a consumer: %w", s.Stream, err)
	}
	c.pending = made.CachedInfo().NumPending
	if c.it, err = made.Messages(jetstream.PullMaxMessages(Batch(made, jetstream.DefaultMaxMessages)), jetstream.PullHeartbeat(heartbeat)); err != nil {
		c.forget(ctx)
		return nil, fmt.Errorf("read stream %s: %w", s.Stream, err)
	}
	c.done.Go(c.pump)
	return c, nil
}

// pump hands over the messages. Each carries the consumer's own count: a gap in it is a message that was lost on its way.
func (c *consumer) pump() {
	fail := func(err error) { c.failed <- fmt.Errorf("read stream %s: %w", c.s.Stream, err) }
	for count := uint64(1); ; count++ {
		msg, err := c.it.Next()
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
		m := delivered{Message{Subject: msg.Subject(), Header: msg.Headers(), Data: msg.Data(), Seq: meta.Sequence.Stream, Time: meta.Timestamp}, meta.NumPending}
		select {
		case c.messages <- m:
		case <-c.over:
			return
		}
	}
}

// end deletes the consumer.
func (c *consumer) end(ctx context.Context) {
	close(c.over)
	c.it.Stop()
	c.done.Wait()
	c.forget(ctx)
}

func (c *consumer) forget(ctx context.Context) {
	if !c.s.JS.Conn().IsConnected() {
		return // the server deletes it after a while
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = c.s.JS.DeleteConsumer(ctx, c.s.Stream, c.name) // as above
}

// Package streamread reads and follows JetStream streams.
//
// A consumer brings many messages fast, but it may live on a replica that is still catching up, and then it silently omits messages.
// So a read is complete only when the stream's leader confirms it. Consumers are made for a reader, and deleted when it ends: a
// server allows 1,000 on a stream.
package streamread

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// ErrIncomplete: a replica that is catching up lacks messages.
var ErrIncomplete = errors.New("the replica that answered lacks messages")

// A Source is the messages of a stream whose subjects match. In a KV bucket that is the newest one of each subject.
type Source struct {
	JS          jetstream.JetStream
	Stream      string
	Subject     string           // may have wildcards
	HeadersOnly bool             // data is not needed, and may be missing
	Opened      jetstream.Stream // the stream, where it is at hand: a short answer then takes one request
}

// A Message as the stream holds it.
type Message struct {
	Subject string
	Header  nats.Header
	Data    []byte
	Seq     uint64
	Time    time.Time
}

// Deleted reports whether a message of a bucket says that its subject holds nothing any more.
func (m *Message) Deleted() bool {
	return m.Header.Get("KV-Operation") != "" || m.Header.Get("Nats-Marker-Reason") != ""
}

const (
	fewMessages  = 16               // are read from the leader one by one, which takes less than to make a consumer
	manyMessages = 256              // are read so at most, while consumers lack them
	inactive     = 30 * time.Second // after which the server deletes the consumer of a reader that was killed
	silence      = time.Second      // after which a consumer that owes messages is given up
)

// All calls fn with the messages in the order of the stream, until it returns false. It reads to the end that the leader knows, or returns
// an error. A message that is replaced meanwhile may come in both versions.
func (s Source) All(ctx context.Context, fn func(*Message) bool) error {
	return s.Between(ctx, 1, 0, fn)
}

// Between is All from one sequence up to, and without, another; 0 is the end.
func (s Source) Between(ctx context.Context, from, before uint64, fn func(*Message) bool) error {
	stream := s.Opened
	if stream == nil {
		var err error
		if stream, err = s.JS.Stream(ctx, s.Stream); err != nil {
			return fmt.Errorf("open stream %s: %w", s.Stream, err)
		}
	}
	next, done := max(from, 1), false
	take := func(m *Message) bool {
		next = m.Seq + 1
		done = before > 0 && m.Seq >= before || !fn(m)
		return !done
	}
	for burst, agreed := fewMessages, false; ; {
		found, err := s.fromLeader(ctx, stream, next, burst, take)
		if err != nil || found < burst || done {
			return err
		}
		if !s.mayConsume(ctx) {
			burst = manyMessages
			continue
		}
		info, err := stream.Info(ctx)
		if err != nil {
			return fmt.Errorf("read stream %s: %w", s.Stream, err)
		}
		began := next
		ended, _ := s.fromConsumer(ctx, stream, next, take) // without it the leader tells all
		agrees := ended && next > info.State.LastSeq        // the consumer reached the leader's last message
		switch {
		case done:
			return nil
		case ctx.Err() != nil: // before the leader was asked whether that was all
			return fmt.Errorf("read stream %s: %w", s.Stream, ctx.Err())
		case agreed && agrees:
			return nil // else a list of a bucket that others write to might never end
		}
		agreed = agrees
		if burst = fewMessages; next == began {
			burst = min(2*burst, manyMessages)
		}
	}
}

// mayConsume reports false if the user is known to lack the right to create a consumer.
func (s Source) mayConsume(ctx context.Context) bool {
	js, knows := s.JS.(interface {
		MayPublish(ctx context.Context, subject string) bool
	})
	return !knows || js.MayPublish(ctx, jetstream.DefaultAPIPrefix+"CONSUMER.CREATE."+s.Stream+".read."+s.Subject)
}

// Log is Between for a whole stream that loses messages at its beginning alone: its numbers say whether all came, and the user needs no
// permission to read from the leader.
func (s Source) Log(ctx context.Context, from, before uint64, fn func(*Message)) error {
	stream, err := s.JS.Stream(ctx, s.Stream)
	if err != nil {
		return fmt.Errorf("open stream %s: %w", s.Stream, err)
	}
	state := stream.CachedInfo().State
	next, before := max(from, state.FirstSeq, 1), min(before, state.LastSeq+1)
	const tries = 5 // each may meet another replica
	for range tries {
		if next >= before {
			return nil
		}
		_, err := s.fromConsumer(ctx, stream, next, func(m *Message) bool {
			if m.Seq < before {
				next = m.Seq + 1
				fn(m)
			}
			return next < before
		})
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("read stream %s: %w from %d on", s.Stream, ErrIncomplete, next)
}

// fromLeader reads up to most messages, from a sequence on, one after the other. It found fewer where there are no more.
func (s Source) fromLeader(ctx context.Context, stream jetstream.Stream, next uint64, most int, take func(*Message) bool) (found int, err error) {
	for ; found < most; found++ {
		raw, err := stream.GetMsg(ctx, next, jetstream.WithGetMsgSubject(s.Subject))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return found, nil
		}
		if err != nil {
			return found, fmt.Errorf("read stream %s: %w", s.Stream, err)
		}
		next = raw.Sequence + 1
		if !take(&Message{Subject: raw.Subject, Header: raw.Header, Data: raw.Data, Seq: raw.Sequence, Time: raw.Time}) {
			return found + 1, nil
		}
	}
	return found, nil
}

// fromConsumer reads a consumer from a sequence on, and reports whether it reached the end. After an error the leader supplies the
// missing messages.
func (s Source) fromConsumer(ctx context.Context, stream jetstream.Stream, next uint64, take func(*Message) bool) (ended bool, err error) {
	c, err := s.consume(ctx, stream, next)
	if err != nil {
		return false, err
	}
	defer c.end(ctx)
	for left := c.pending; left > 0; {
		select {
		case <-ctx.Done():
			return false, fmt.Errorf("read stream %s: %w", s.Stream, ctx.Err())
		case err := <-c.failed:
			return false, err
		case <-time.After(silence):
			return false, nil
		case m := <-c.messages:
			left = m.left
			if !take(&m.Message) {
				return false, nil
			}
		}
	}
	return true, nil
}

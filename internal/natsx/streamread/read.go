package streamread

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsconn"
)

// ErrIncomplete means that the read was served by a replica that is still catching up and lacks messages.
var ErrIncomplete = errors.New("the replica that answered lacks messages")

// A Source selects the messages of a stream by subject. A KV bucket's stream holds only the newest message of each
// subject.
type Source struct {
	JS          jetstream.JetStream
	Stream      string
	Subject     string           // the subject filter; may have wildcards
	HeadersOnly bool             // the caller needs no payloads, so Message.Data may be empty
	Opened      jetstream.Stream // optional: the open stream, which saves the request to look it up
}

// A Message is a message stored in a stream.
type Message struct {
	Subject string
	Header  nats.Header
	Data    []byte
	Seq     uint64
	Time    time.Time
}

// Deleted reports whether the message is a KV marker for a deleted, purged or expired key.
func (m *Message) Deleted() bool {
	return m.Header.Get("KV-Operation") != "" || m.Header.Get("Nats-Marker-Reason") != ""
}

const (
	minLeaderReads    = 16               // up to this many single reads are cheaper than creating a consumer
	maxLeaderReads    = 256              // the most single reads in one batch, when consumers do not deliver
	inactiveThreshold = 30 * time.Second // the server deletes a killed reader's consumer after this long
	messageTimeout    = time.Second      // abandon a consumer that has pending messages but is silent this long
)

// All calls fn with each message in stream order, until fn returns false. It either reads up to the leader's last
// message or returns an error. If a message is replaced during the read, fn may see both versions.
func (s Source) All(ctx context.Context, fn func(*Message) bool) error {
	return s.Between(ctx, 1, 0, fn)
}

// Between is like All for the sequences in [from, before). A before of 0 means the end of the stream.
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
	for burst, agreed := minLeaderReads, false; ; {
		found, err := s.readFromLeader(ctx, stream, next, burst, take)
		if err != nil || found < burst || done {
			return err
		}
		if !s.mayConsume(ctx) {
			burst = maxLeaderReads
			continue
		}
		info, err := stream.Info(ctx)
		if err != nil {
			return fmt.Errorf("read stream %s: %w", s.Stream, err)
		}
		began := next
		// After an error, the rest is read from the stream's leader.
		ended, _ := s.readFromConsumer(ctx, stream, next, take)
		agrees := ended && next > info.State.LastSeq // the consumer reached the leader's last message
		switch {
		case done:
			return nil
		case ctx.Err() != nil: // canceled before the leader confirmed the end
			return fmt.Errorf("read stream %s: %w", s.Stream, ctx.Err())
		case agreed && agrees:
			return nil // stop now, or listing a bucket under constant writes might never end
		}
		agreed = agrees
		burst = minLeaderReads
		if next == began {
			burst = min(2*burst, maxLeaderReads)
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

// ReadLog is like Between for a whole stream that only ever drops its oldest messages. The sequence numbers then show
// whether the read is complete, so the user needs no permission to get messages from the leader.
func (s Source) ReadLog(ctx context.Context, from, before uint64, fn func(*Message)) error {
	stream, err := s.JS.Stream(ctx, s.Stream)
	if err != nil {
		return fmt.Errorf("open stream %s: %w", s.Stream, err)
	}
	state := stream.CachedInfo().State
	next, before := max(from, state.FirstSeq, 1), min(before, state.LastSeq+1)
	const tries = 5 // each try may reach a different replica
	for range tries {
		if next >= before {
			return nil
		}
		_, err := s.readFromConsumer(ctx, stream, next, func(m *Message) bool {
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

// readFromLeader gets up to limit messages from the leader, one request each, starting at sequence next. It finds fewer
// if the stream has no more or take returns false.
func (s Source) readFromLeader(ctx context.Context, stream jetstream.Stream, next uint64, limit int, take func(*Message) bool) (found int, err error) {
	for ; found < limit; found++ {
		raw, err := stream.GetMsg(ctx, next, jetstream.WithGetMsgSubject(s.Subject))
		if large, ok := errors.AsType[*natsconn.TooLargeError](err); ok && s.HeadersOnly {
			raw = large.Head
			err = nil
		}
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

// readFromConsumer reads through a new consumer, starting at sequence next, and reports whether it reached the
// consumer's end. After an error the caller can get the remaining messages from the leader.
func (s Source) readFromConsumer(ctx context.Context, stream jetstream.Stream, next uint64, take func(*Message) bool) (ended bool, err error) {
	c, err := s.newConsumer(ctx, stream, next)
	if err != nil {
		return false, err
	}
	defer c.stop(ctx)
	for left := c.pending; left > 0; {
		select {
		case <-ctx.Done():
			return false, fmt.Errorf("read stream %s: %w", s.Stream, ctx.Err())
		case err := <-c.failed:
			return false, err
		case <-time.After(messageTimeout):
			return false, nil
		case m := <-c.messages:
			left = m.pending
			if !take(&m.Message) {
				return false, nil
			}
		}
	}
	return true, nil
}

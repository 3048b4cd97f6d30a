package natsconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"
)

// A TooLargeError means that a stored message cannot pass the leaf node's link.
type TooLargeError struct {
	Head *jetstream.RawStreamMsg // the message without its payload
	Leaf int                     // the leaf node's max_payload
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("the message takes %d bytes, more than the leaf node's max_payload of %d: raise it, or connect to the hub", SizeOf(e.Head), e.Leaf)
}

// ErrLostOnLink means that a read got no response, and that the response may have been too large for the link.
var ErrLostOnLink = errors.New("the message may exceed the leaf node's max_payload, which `jetmesh doctor` compares with the hub's")

// SizeOf returns the bytes of headers and payload of a message that a consumer has delivered without its payload.
func SizeOf(head *jetstream.RawStreamMsg) int {
	payload, _ := strconv.Atoi(head.Header.Get(nats.MsgSize))
	return payload + (&nats.Msg{Header: head.Header}).Size()
}

// BeCareful makes reads across a narrow link look at a message's size first, for a while. That takes a consumer for each
// read, so it is the rule only where the hub's limit is the larger one.
func (g *JS) BeCareful() {
	g.link.mu.Lock()
	defer g.link.mu.Unlock()
	g.link.carefulUntil = time.Now().Add(linkMemory)
}

func (g *JS) careful(l Link) bool {
	g.link.mu.Lock()
	defer g.link.mu.Unlock()
	return l.Hub > l.Leaf || time.Now().Before(g.link.carefulUntil)
}

// MayScan reports whether the user may create the consumers that look at the sizes of a stream's messages.
func (g *JS) MayScan(ctx context.Context, stream string) bool {
	return g.MayPublish(ctx, jsAPI+"CONSUMER.CREATE."+stream+".scan")
}

// GetMsg reads a message. It returns a [*TooLargeError] for one that cannot pass the leaf node's link.
func (s *guardedStream) GetMsg(ctx context.Context, seq uint64, opts ...jetstream.GetMsgOpt) (*jetstream.RawStreamMsg, error) {
	l := s.g.Link(ctx)
	risky := l.Narrow() && s.CachedInfo().Config.MaxMsgsPerSubject != 1 // a bucket holds no events
	if risky && s.g.careful(l) && s.g.MayScan(ctx, s.name) {
		if msg, err := s.getLarge(ctx, l, seq, applied(opts).NextFor); msg != nil || err != nil {
			return msg, err
		}
	}
	msg, err := callUntilDenied(ctx, s.g, jsAPI+"STREAM.MSG.GET."+s.name, func(ctx context.Context) (*jetstream.RawStreamMsg, error) {
		return s.Stream.GetMsg(ctx, seq, opts...)
	})
	if risky && errors.Is(err, context.DeadlineExceeded) {
		s.g.BeCareful()
		err = fmt.Errorf("%w: %w", err, ErrLostOnLink)
	}
	return msg, err
}

// applied returns the request that options build. Its type is not exported.
func applied[R any, O ~func(*R) error](opts []O) (request R) {
	for _, opt := range opts {
		_ = opt(&request) // the client reports a bad option
	}
	return request
}

// getLarge reads a message through a consumer if it is too large for a read by sequence. Otherwise it returns nil, and
// the stream's leader answers.
func (s *guardedStream) getLarge(ctx context.Context, l Link, seq uint64, filter string) (*jetstream.RawStreamMsg, error) {
	filters, first := []string{cmp.Or(filter, ">")}, func(*jetstream.RawStreamMsg) bool { return true }
	head, err := s.g.scan(ctx, s.name, filters, seq, true, 1, first)
	switch {
	case err != nil, head == nil, filter == "" && head.Sequence != seq, SizeOf(head) <= l.Readable():
		return nil, err
	case SizeOf(head) > l.Deliverable():
		return nil, &TooLargeError{head, l.Leaf}
	}
	msg, err := s.g.scan(ctx, s.name, filters, head.Sequence, false, 1, first)
	if err == nil && (msg == nil || msg.Sequence != head.Sequence) {
		return nil, fmt.Errorf("message %d was removed while it was read", head.Sequence)
	}
	return msg, err
}

// FirstLarger returns the first message from sequence from to upTo that matches a filter and is larger than size,
// without its payload. It returns nil if there is none.
func (g *JS) FirstLarger(ctx context.Context, stream string, filters []string, from, upTo uint64, size int) (*jetstream.RawStreamMsg, error) {
	if from > upTo {
		return nil, nil
	}
	head, err := g.scan(ctx, stream, filters, from, true, int(min(upTo-from+1, 256)), func(head *jetstream.RawStreamMsg) bool {
		return head.Sequence >= upTo || SizeOf(head) > size
	})
	if head == nil || head.Sequence > upTo || SizeOf(head) <= size {
		return nil, err
	}
	return head, nil
}

// scan reads a stream through a short-lived consumer, batch messages at a time, and returns the first that is wanted.
func (g *JS) scan(ctx context.Context, stream string, filters []string, from uint64, headersOnly bool, batch int,
	wanted func(*jetstream.RawStreamMsg) bool) (*jetstream.RawStreamMsg, error) {
	name := "scan_" + nuid.Next()
	c, err := g.CreateOrUpdateConsumer(ctx, stream, jetstream.ConsumerConfig{
		Name: name, FilterSubjects: filters, DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: max(from, 1),
		AckPolicy: jetstream.AckNonePolicy, HeadersOnly: headersOnly, MemoryStorage: true, Replicas: 1, InactiveThreshold: 30 * time.Second,
	})
	if err != nil {
		return nil, fmt.Errorf("look at the sizes in stream %s: %w", stream, err)
	}
	defer g.DeleteConsumer(context.WithoutCancel(ctx), stream, name) // if this fails, the server deletes the idle consumer
	info := c.CachedInfo()
	batch = min(batch, cmp.Or(info.Config.MaxRequestBatch, batch))
	for left := info.NumPending; left > 0; {
		fetched, err := c.Fetch(int(min(uint64(batch), left)), jetstream.FetchMaxWait(RequestTimeout))
		if err != nil {
			return nil, fmt.Errorf("look at the sizes in stream %s: %w", stream, err)
		}
		silent := true
		for msg := range fetched.Messages() {
			meta, err := msg.Metadata()
			if err != nil {
				return nil, err
			}
			raw := &jetstream.RawStreamMsg{Subject: msg.Subject(), Sequence: meta.Sequence.Stream, Header: msg.Headers(), Data: msg.Data(), Time: meta.Timestamp}
			if wanted(raw) {
				return raw, nil
			}
			left = meta.NumPending
			silent = false
		}
		if silent || ctx.Err() != nil {
			return nil, fmt.Errorf("look at the sizes in stream %s: %w", stream, cmp.Or(ctx.Err(), fetched.Error(), nats.ErrTimeout))
		}
	}
	return nil, nil
}

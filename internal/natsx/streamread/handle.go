package streamread

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/natsconn"
)

// A Handle opens a stream on first use and caches it, so that each later read takes one request.
type Handle struct {
	JS     jetstream.JetStream
	Stream string

	cached atomic.Pointer[jetstream.Stream]
}

// Use calls fn with the stream. After an error the next call reopens the stream, which may have been recreated with
// other settings.
func (h *Handle) Use(ctx context.Context, fn func(jetstream.Stream) error) error {
	known := h.cached.Load()
	if known == nil {
		s, err := h.JS.Stream(ctx, h.Stream)
		if err != nil {
			return err
		}
		known = &s
		h.cached.Store(known)
	}
	err := fn(*known)
	if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
		h.cached.CompareAndSwap(known, nil)
	}
	return err
}

// Head is the stream's GetMsg for a caller that needs no payload. It also finds a message that is too large for a leaf
// node's link.
func Head(ctx context.Context, stream jetstream.Stream, seq uint64, opts ...jetstream.GetMsgOpt) (*jetstream.RawStreamMsg, error) {
	msg, err := stream.GetMsg(ctx, seq, opts...)
	if large, ok := errors.AsType[*natsconn.TooLargeError](err); ok {
		return large.Head, nil
	}
	return msg, err
}

// First returns the first message at or after a sequence whose subject matches, or nil if there is none. Like [Head],
// it omits a payload that is too large.
func First(ctx context.Context, stream jetstream.Stream, filter string, from uint64) (*jetstream.RawStreamMsg, error) {
	msg, err := Head(ctx, stream, from, jetstream.WithGetMsgSubject(filter))
	if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, fmt.Errorf("read the first message of %s from %d on: %w", filter, from, err)
	}
	return msg, nil
}

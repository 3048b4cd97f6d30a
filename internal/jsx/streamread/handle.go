package streamread

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"
)

// A Handle is a stream, opened at its first use: a read is one request then.
type Handle struct {
	JS     jetstream.JetStream
	Stream string

	opened atomic.Pointer[jetstream.Stream]
}

// Use calls fn with the stream. After a fault the stream is reopened: it may have been recreated with other settings.
func (h *Handle) Use(ctx context.Context, fn func(jetstream.Stream) error) error {
	known := h.opened.Load()
	if known == nil {
		s, err := h.JS.Stream(ctx, h.Stream)
		if err != nil {
			return err
		}
		known = &s
		h.opened.Store(known)
	}
	err := fn(*known)
	if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
		h.opened.CompareAndSwap(known, nil)
	}
	return err
}

// First returns the first message at or after a sequence whose subject matches, or nil if there is none.
func First(ctx context.Context, stream jetstream.Stream, filter string, from uint64) (*jetstream.RawStreamMsg, error) {
	msg, err := stream.GetMsg(ctx, from, jetstream.WithGetMsgSubject(filter))
	if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, fmt.Errorf("read the first message of %s from %d on: %w", filter, from, err)
	}
	return msg, nil
}

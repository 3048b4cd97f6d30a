package streamread

import (
	"context"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go"
)

// Skim calls fn with each message from the given sequence on, until fn returns false. It takes only a few round trips,
// but it may omit messages, because the leader does not confirm the result.
func (s Source) Skim(ctx context.Context, from uint64, fn func(*Message) bool) error {
	stream, err := s.JS.Stream(ctx, s.Stream)
	if err != nil {
		return fmt.Errorf("open stream %s: %w", s.Stream, err)
	}
	_, err = s.readFromConsumer(ctx, stream, from, fn)
	return err
}

// Size returns the length of the message's payload, even if only its headers were read.
func (m *Message) Size() int {
	if size, err := strconv.Atoi(m.Header.Get(nats.MsgSize)); err == nil {
		return size
	}
	return len(m.Data)
}

package streamread

import (
	"context"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go"
)

// Skim calls fn with the messages from a sequence on, until it returns false. It takes a few round trips however many there are,
// but it may omit messages: the leader does not confirm them.
func (s Source) Skim(ctx context.Context, from uint64, fn func(*Message) bool) error {
	stream, err := s.JS.Stream(ctx, s.Stream)
	if err != nil {
		return fmt.Errorf("open stream %s: %w", s.Stream, err)
	}
	_, err = s.fromConsumer(ctx, stream, from, fn)
	return err
}

// Size is the length of the message's data, also if only its headers were read.
func (m *Message) Size() int {
	if size, err := strconv.Atoi(m.Header.Get(nats.MsgSize)); err == nil {
		return size
	}
	return len(m.Data)
}

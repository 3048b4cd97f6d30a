//go:build full

package streamread_test

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/natsx/streamread"
)

// The deaf types lead to an iterator that ignores Stop, as the client's does if the connection closes while it is made.
type (
	deafJS       struct{ jetstream.JetStream }
	deafStream   struct{ jetstream.Stream }
	deafConsumer struct{ jetstream.Consumer }
	deafIterator struct{ jetstream.MessagesContext }
)

func (d deafJS) Stream(ctx context.Context, name string) (jetstream.Stream, error) {
	stream, err := d.JetStream.Stream(ctx, name)
	return deafStream{stream}, err
}

func (d deafStream) CreateConsumer(ctx context.Context, cfg jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	consumer, err := d.Stream.CreateConsumer(ctx, cfg)
	return deafConsumer{consumer}, err
}

func (d deafConsumer) Messages(opts ...jetstream.PullMessagesOpt) (jetstream.MessagesContext, error) {
	it, err := d.Consumer.Messages(opts...)
	return deafIterator{it}, err
}

func (deafIterator) Stop() {}

func (d deafIterator) Next(opts ...jetstream.NextOpt) (jetstream.Msg, error) {
	defer d.MessagesContext.Stop() // the stream is empty, so this is the last call
	return d.MessagesContext.Next(opts...)
}

func TestFollowEndsEvenIfItsIteratorIgnoresStop(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	s := newStore(t, nc, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	source := streamread.Source{JS: deafJS{s.js}, Stream: "KV_" + bucket}
	source.Follow(ctx, streamread.Follower{
		OnCaughtUp: func(streamread.Moment) { cancel() },
		OnError:    func(err error) { t.Error(err) },
	})
}

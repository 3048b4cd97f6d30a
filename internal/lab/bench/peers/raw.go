package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// raw measures plain JetStream throughput with one client.
func (r *run) raw(ctx context.Context, all *result) error {
	stream, err := r.js.CreateStream(ctx, jetstream.StreamConfig{Name: "raw", Subjects: []string{"raw"}})
	if err != nil {
		return fmt.Errorf("create stream: %w", err)
	}
	if all.RawPublish.PerSecond, err = r.rawPublish(ctx); err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	info, err := stream.Info(ctx)
	if err != nil {
		return fmt.Errorf("read stream: %w", err)
	}
	if info.State.Msgs != uint64(r.events) {
		return fmt.Errorf("the stream holds %d messages, not %d", info.State.Msgs, r.events)
	}
	if all.RawConsume.PerSecond, err = r.rawConsume(ctx, stream); err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	return nil
}

func (r *run) rawPublish(ctx context.Context) (float64, error) {
	const inFlight, ackTimeout = 4096, time.Minute
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	js, err := jetstream.New(r.js.Conn(), jetstream.WithPublishAsyncMaxPending(inFlight), jetstream.WithPublishAsyncTimeout(ackTimeout),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) { fail(err) }))
	if err != nil {
		return 0, err
	}
	defer js.CleanupPublisher()
	began := time.Now()
	for i := range r.events {
		msg := &nats.Msg{Subject: "raw", Header: nats.Header{jetstream.MsgIDHeader: {strconv.Itoa(i)}}, Data: r.payload}
		if _, err := js.PublishMsgAsync(msg, jetstream.WithStallWait(ackTimeout)); err != nil {
			return 0, err
		}
	}
	select {
	case <-js.PublishAsyncComplete():
		return perSecond(r.events, time.Since(began)), context.Cause(ctx)
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

func (r *run) rawConsume(ctx context.Context, stream jetstream.Stream) (float64, error) {
	consumer, err := stream.CreateConsumer(ctx, durable)
	if err != nil {
		return 0, err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	w, next := newStopwatch(r.events), 0
	consuming, err := consumer.Consume(func(msg jetstream.Msg) {
		if err := msg.Ack(); err != nil {
			fail(err)
			return
		}
		w.arrive(next)
		next++
	}, jetstream.PullMaxMessages(5000))
	if err != nil {
		return 0, err
	}
	defer func() { consuming.Stop(); <-consuming.Closed() }()
	if err := w.await(ctx, r.events); err != nil {
		return 0, err
	}
	return perSecond(r.events, w.last(r.events)), nil
}

// durable configures the JetStream consumer of the raw and the Watermill measurements.
var durable = jetstream.ConsumerConfig{Durable: "peers", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 10_000}

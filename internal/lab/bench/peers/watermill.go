package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wnats "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/components/forwarder"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	outboxTopic = "outbox"
	subject     = "watermill"
	numberKey   = "number" // metadata key of the event's number; becomes a NATS header
)

// watermillPeer is Watermill's SQL outbox, with its forwarder to JetStream.
type watermillPeer struct {
	servers  *run
	schema   wsql.SchemaAdapter
	consumer jetstream.Consumer
}

func (r *run) watermill(ctx context.Context, all *result) error {
	p := &watermillPeer{servers: r, schema: wsql.DefaultPostgreSQLSchema{SubscribeBatchSize: 1000}}
	outbox, err := p.subscriber(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(outbox.SubscribeInitialize(outboxTopic), outbox.Close()); err != nil {
		return fmt.Errorf("make the tables: %w", err)
	}
	stream, err := r.js.CreateStream(ctx, jetstream.StreamConfig{Name: "watermill", Subjects: []string{subject}})
	if err != nil {
		return fmt.Errorf("create stream: %w", err)
	}
	if p.consumer, err = stream.CreateConsumer(ctx, durable); err != nil {
		return fmt.Errorf("create consumer: %w", err)
	}
	all.Watermill, err = r.measure(ctx, p)
	return err
}

// subscriber returns a Watermill subscriber that reads the outbox table.
func (p *watermillPeer) subscriber(ctx context.Context) (*wsql.Subscriber, error) {
	s, err := wsql.NewSubscriber(wsql.BeginnerFromPgx(p.servers.pool), wsql.SubscriberConfig{
		ConsumerGroup: "peers", PollInterval: 10 * time.Millisecond,
		SchemaAdapter: p.schema, OffsetsAdapter: wsql.DefaultPostgreSQLOffsetsAdapter{},
	}, watermill.NewSlogLogger(errorLog(ctx)))
	if err != nil {
		return nil, fmt.Errorf("make the subscriber: %w", err)
	}
	return s, nil
}

func (p *watermillPeer) write(_ context.Context, tx pgx.Tx, from, to int) error {
	table, err := wsql.NewPublisher(wsql.TxFromPgx(tx), wsql.PublisherConfig{SchemaAdapter: p.schema}, nil)
	if err != nil {
		return err
	}
	var messages []*message.Message
	for i := from; i < to; i++ {
		msg := message.NewMessage(watermill.NewUUID(), p.servers.payload)
		msg.Metadata.Set(numberKey, strconv.Itoa(i))
		messages = append(messages, msg)
	}
	return forwarder.NewPublisher(table, forwarder.PublisherConfig{ForwarderTopic: outboxTopic}).Publish(subject, messages...)
}

// run starts the forwarder, and consumes with a plain NATS client, which does less work than Watermill's subscriber.
func (p *watermillPeer) run(ctx context.Context, w *stopwatch) error {
	consuming, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	consumer, err := p.consumer.Consume(func(msg jetstream.Msg) {
		number, err := strconv.Atoi(msg.Headers().Get(numberKey))
		if err == nil {
			w.arrive(number)
			err = msg.Ack()
		}
		if err != nil {
			fail(fmt.Errorf("consume: %w", err))
		}
	})
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	defer func() { consumer.Stop(); <-consumer.Closed() }()
	err = p.forward(consuming)
	if ctx.Err() == nil {
		err = errors.Join(err, context.Cause(consuming))
	}
	return err
}

// forward runs the forwarder until ctx ends.
func (p *watermillPeer) forward(ctx context.Context) (err error) {
	log := watermill.NewSlogLogger(errorLog(ctx))
	outbox, err := p.subscriber(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, outbox.Close()) }()
	publisher, err := wnats.NewPublisher(wnats.PublisherConfig{URL: p.servers.nats, JetStream: wnats.JetStreamConfig{TrackMsgId: true}}, log)
	if err != nil {
		return fmt.Errorf("make the publisher: %w", err)
	}
	defer func() { err = errors.Join(err, publisher.Close()) }()
	f, err := forwarder.NewForwarder(outbox, publisher, log, forwarder.Config{ForwarderTopic: outboxTopic})
	if err != nil {
		return fmt.Errorf("make the forwarder: %w", err)
	}
	if err := f.Run(ctx); err != nil {
		return fmt.Errorf("forward: %w", err)
	}
	return nil
}

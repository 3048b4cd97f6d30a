package bench

import (
	"context"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// rawPublish publishes n messages asynchronously, and returns the rate up to the last ack.
func (b *bench) rawPublish(ctx context.Context, n int) (float64, error) {
	messages := make([]*nats.Msg, n)
	for i := range messages {
		var err error
		if messages[i], err = b.rawMessage(b.event("raw", i)); err != nil {
			return 0, err
		}
	}
	return b.publishAll(ctx, messages)
}

// publishAll publishes the messages to the events stream, which must be empty, and returns the rate.
func (b *bench) publishAll(ctx context.Context, messages []*nats.Msg) (float64, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	window := max(1, min(maxInFlight, bytesInFlight/(b.Payload+1024)))
	room := make(chan struct{}, window)
	js, err := jetstream.New(b.nc, jetstream.WithPublishAsyncMaxPending(window+1),
		jetstream.WithPublishAsyncAckHandler(func(jetstream.JetStream, *nats.Msg, *jetstream.PubAck) { <-room }),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) { fail(fmt.Errorf("publish: %w", err)) }))
	if err != nil {
		return 0, fmt.Errorf("open JetStream: %w", err)
	}
	defer js.CleanupPublisher()
	stalled := time.NewTicker(stallTimeout)
	defer stalled.Stop()
	taken, before := 0, -1
	take := func() error {
		for {
			select {
			case room <- struct{}{}:
				taken++
				return nil
			default:
			}
			select {
			case room <- struct{}{}:
				taken++
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-stalled.C:
				if taken == before {
					return fmt.Errorf("publish: no ack within %s", stallTimeout)
				}
				before = taken
			}
		}
	}
	runtime.GC()
	began := time.Now()
	for _, msg := range messages {
		if err := take(); err != nil {
			return 0, err
		}
		if _, err := js.PublishMsgAsync(msg); err != nil {
			return 0, fmt.Errorf("publish: %w", err)
		}
	}
	for range window { // all slots of the window are free only after the last ack
		if err := take(); err != nil {
			return 0, err
		}
	}
	took := time.Since(began)
	return perSecond(len(messages), took), b.checkStored(ctx, len(messages))
}

// rawConsume consumes and acks the stream's n messages with a plain consumer, and returns the rate.
func (b *bench) rawConsume(ctx context.Context, n int) (float64, error) {
	owner, err := b.ownerInfo(ctx, consumer)
	if err != nil {
		return 0, err
	}
	cfg := owner.Config
	cfg.Name = ""
	cfg.Durable = "raw"
	cfg.Description = ""
	cfg.Metadata = nil
	durable, err := b.js.CreateConsumer(ctx, b.mesh.Names.EventsStream(), cfg)
	if err != nil {
		return 0, fmt.Errorf("create durable: %w", err)
	}
	var left atomic.Int64
	left.Store(int64(n))
	done := make(chan error, 1)
	began := time.Now()
	cc, err := durable.Consume(func(msg jetstream.Msg) {
		err := msg.Ack()
		if left.Add(-1) == 0 || err != nil {
			select {
			case done <- err:
			default:
			}
		}
	}, jetstream.PullMaxMessages(b.Concurrency), jetstream.PullExpiry(5*time.Second), jetstream.PullHeartbeat(time.Second))
	if err != nil {
		return 0, fmt.Errorf("consume: %w", err)
	}
	defer func() { cc.Stop(); <-cc.Closed() }()
	if err := awaitDone(ctx, done, &left); err != nil {
		return 0, fmt.Errorf("consume: %w", err)
	}
	if err := b.nc.FlushTimeout(stallTimeout); err != nil { // include the time until the server has the acks
		return 0, fmt.Errorf("consume: %w", err)
	}
	return perSecond(n, time.Since(began)), nil
}

// awaitDone waits for done. It fails if left does not change for stallTimeout.
func awaitDone(ctx context.Context, done <-chan error, left *atomic.Int64) error {
	stalled := time.NewTicker(stallTimeout)
	defer stalled.Stop()
	for last := int64(-1); ; {
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-stalled.C:
			now := left.Load()
			if now == last {
				return fmt.Errorf("nothing came within %s, %d messages are left", stallTimeout, now)
			}
			last = now
		}
	}
}

package natsconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// PublishTimeout bounds one publish attempt. It is short because a server that dies never responds. Retrying early is
// safe, since these messages may be stored twice.
const PublishTimeout = 2 * time.Second

// maxPublishAttempts is how many times PublishWithRetry sends a message that gets no ack.
const maxPublishAttempts = 3

// PublishWithRetry publishes msg and retries on a timeout, so the stream may store msg more than once.
func (g *JS) PublishWithRetry(ctx context.Context, msg *nats.Msg) error {
	for try := 1; ; try++ {
		trying, cancel := context.WithTimeout(ctx, PublishTimeout)
		_, err := g.PublishMsg(trying, msg)
		cancel()
		if err == nil {
			return nil
		}
		if try == maxPublishAttempts && errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil && g.Conn().IsConnected() {
			err = fmt.Errorf("%w (if NATS' /healthz names a write error: free the disk, then restart NATS)", err)
		}
		if try == maxPublishAttempts || !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return fmt.Errorf("mesh: publish to %s: %w", msg.Subject, err)
		}
	}
}

// batchTimeout is the time that the server may take to store the messages of [JS.PublishAll].
const batchTimeout = 30 * time.Second

// PublishAll publishes messages asynchronously, and returns an ack or an error for each. If no response arrives for
// [RequestTimeout], all outstanding messages fail.
func (g *JS) PublishAll(ctx context.Context, msgs ...*nats.Msg) ([]*jetstream.PubAck, []error) {
	acks, errs := make([]*jetstream.PubAck, len(msgs)), make([]error, len(msgs))
	if len(msgs) == 1 {
		acks[0], errs[0] = g.PublishMsg(ctx, msgs[0])
		return acks, errs
	}
	subjects := make([]string, len(msgs))
	for i, msg := range msgs {
		subjects[i] = msg.Subject
	}
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	ctx, stop := g.UntilDenied(ctx, subjects...)
	defer stop()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	silence := time.AfterFunc(RequestTimeout, func() { giveUp(timeoutError(RequestTimeout)) })
	defer silence.Stop()
	futures := make([]jetstream.PubAckFuture, len(msgs))
	for i, msg := range msgs {
		errs[i] = cmp.Or(context.Cause(ctx), g.checkMsg(ctx, msg))
		if errs[i] == nil {
			futures[i], errs[i] = g.PublishMsgAsync(msg, jetstream.WithStallWait(PublishTimeout))
		}
		if errs[i] == nil {
			silence.Reset(RequestTimeout)
		}
	}
	for i, future := range futures {
		if errs[i] != nil {
			continue
		}
		select {
		case acks[i] = <-future.Ok():
		case errs[i] = <-future.Err():
		case <-ctx.Done():
			select {
			case acks[i] = <-future.Ok():
			case errs[i] = <-future.Err():
			default:
				errs[i] = context.Cause(ctx)
			}
		}
		silence.Reset(RequestTimeout)
	}
	return acks, errs
}

// IsStreamFull reports whether err says that a stream rejected a message because it is full.
func IsStreamFull(err error) bool {
	var api *jetstream.APIError
	return errors.As(err, &api) && api.ErrorCode == 10077
}

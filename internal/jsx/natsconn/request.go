package natsconn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

// RequestTimeout is the longest wait for one answer, however long the caller's context is: a server that dies with a request never
// answers it. A request that timed out may have taken effect.
const RequestTimeout = 5 * time.Second

// PurgeTimeout is the longest wait for a purge, whose duration grows with the stream.
const PurgeTimeout = 30 * time.Second

// purgeLimit gives a purge more time than other requests only if the caller has set a deadline.
func purgeLimit(ctx context.Context) time.Duration {
	if _, ok := ctx.Deadline(); ok {
		return PurgeTimeout
	}
	return RequestTimeout
}

// noAnswer is the error of a request that reached its own limit before the caller's context ended.
func noAnswer(limit time.Duration) error {
	return fmt.Errorf("nats: no answer within %s: %w", limit, context.DeadlineExceeded)
}

// Request is a request for which the client's JetStream interface has no method.
func (g *JS) Request(ctx context.Context, subject string, data []byte) (*nats.Msg, error) {
	return g.RequestWithin(ctx, RequestTimeout, subject, data)
}

// RequestWithin is Request for work that takes the server long, such as a snapshot.
func (g *JS) RequestWithin(ctx context.Context, limit time.Duration, subject string, data []byte) (*nats.Msg, error) {
	return guardedFor(ctx, g, subject, limit, func(ctx context.Context) (*nats.Msg, error) {
		return g.Conn().RequestWithContext(ctx, subject, data)
	})
}

// guarded runs a request to a subject, which may end in ".>". It ends at once when the server denies the request.
func guarded[T any](ctx context.Context, g *JS, subject string, do func(context.Context) (T, error)) (T, error) {
	return guardedFor(ctx, g, subject, RequestTimeout, do)
}

func guardedFor[T any](caller context.Context, g *JS, subject string, limit time.Duration, do func(context.Context) (T, error)) (T, error) {
	var none T
	ctx, stop := g.UntilDenied(caller, subject)
	defer stop()
	if denied := g.d.answersDenied(g.Conn()); denied != nil {
		return none, g.asError(denied)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	v, err := do(ctx)
	if err == nil {
		return v, nil
	}
	if denied := context.Cause(ctx); errors.Is(denied, nats.ErrPermissionViolation) {
		return none, denied
	}
	if errors.Is(err, nats.ErrTimeout) || errors.Is(err, context.DeadlineExceeded) {
		// For a connection whose error handler was replaced.
		if denied := deniedBy(g.Conn(), g.Conn().LastError()); denied != nil && denied.About(subject) {
			return none, g.asError(denied)
		}
		if ctx.Err() != nil && caller.Err() == nil {
			return none, noAnswer(limit)
		}
	}
	return v, err
}

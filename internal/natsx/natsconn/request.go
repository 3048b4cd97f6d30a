package natsconn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

// RequestTimeout bounds the wait for one response, even if the caller's deadline is later, because a server that dies
// during a request never responds. A request that timed out may have taken effect.
const RequestTimeout = 5 * time.Second

// PurgeTimeout is the longest wait for a purge, whose duration grows with the stream.
const PurgeTimeout = 30 * time.Second

// purgeTimeoutFor returns the timeout of a purge. A purge gets more time than other requests only if ctx has a
// deadline.
func purgeTimeoutFor(ctx context.Context) time.Duration {
	if _, ok := ctx.Deadline(); ok {
		return PurgeTimeout
	}
	return RequestTimeout
}

// timeoutError returns the error for a request that timed out before the caller's context ended.
func timeoutError(limit time.Duration) error {
	return fmt.Errorf("nats: no answer within %s: %w", limit, context.DeadlineExceeded)
}

// Request sends a raw request, for APIs that the client's JetStream interface lacks.
func (g *JS) Request(ctx context.Context, subject string, data []byte) (*nats.Msg, error) {
	return g.RequestWithTimeout(ctx, RequestTimeout, subject, data)
}

// RequestWithTimeout is like Request with a custom timeout, for slow operations such as a snapshot.
func (g *JS) RequestWithTimeout(ctx context.Context, limit time.Duration, subject string, data []byte) (*nats.Msg, error) {
	return callUntilDeniedOrTimeout(ctx, g, subject, limit, func(ctx context.Context) (*nats.Msg, error) {
		return g.Conn().RequestWithContext(ctx, g.Route(subject), data)
	})
}

// callUntilDenied calls do, which sends a request to subject, and cancels it as soon as the server denies the request.
// subject may end in ".>".
func callUntilDenied[T any](ctx context.Context, g *JS, subject string, do func(context.Context) (T, error)) (T, error) {
	return callUntilDeniedOrTimeout(ctx, g, subject, RequestTimeout, do)
}

func callUntilDeniedOrTimeout[T any](caller context.Context, g *JS, subject string, limit time.Duration, do func(context.Context) (T, error)) (T, error) {
	var none T
	ctx, stop := g.UntilDenied(caller, subject)
	defer stop()
	if denied := g.denials.currentInboxDenial(g.Conn()); denied != nil {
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
		// If the application replaced the connection's error handler, the denial shows only in LastError.
		if denied := parseDenial(g.Conn(), g.Conn().LastError()); denied != nil && denied.Affects(subject) {
			return none, g.asError(denied)
		}
		if ctx.Err() != nil && caller.Err() == nil {
			return none, timeoutError(limit)
		}
	}
	return v, err
}

package mesh

import (
	"context"
	"slices"
)

// A Middleware runs around each run of a handler, for error reports, a logger or a tenant. Set it in [Config].
//
//	func report(ctx context.Context, d mesh.Delivery[[]byte], next func(context.Context) error) error {
//		err := next(ctx)
//		if err != nil {
//			slog.ErrorContext(ctx, "handler failed", "event", d.ID, "error", err)
//		}
//		return err
//	}
//
// next decodes the payload and runs the handler, including the commit of a transactional one. Call it at most once, in
// the same goroutine, with ctx or a context made from it. A panic of the handler passes through. The middleware's
// result counts as the handler's, so it may also refuse an event without calling next. It must not modify d's headers or
// payload.
//
// For [HandleBatch], the middleware runs once for each event, all at the same time, and next returns that event's result.
// So it must not hold a lock while it calls next. Its context becomes [BatchDelivery.Context]; the batch's own context gets
// nothing from it. If the batch is split, next returns a [*PostponedError], and the event passes through again.
//
// The middleware also runs around the function of [OnExhausted], whose result [Handled] it sees as nil.
//
// The handlers of jetmesh itself have no middleware: those of a flow's runner, of commands and of webhooks.
type Middleware func(ctx context.Context, d Delivery[[]byte], next func(context.Context) error) error

func checkMiddleware(all []Middleware) error {
	if i := slices.IndexFunc(all, func(m Middleware) bool { return m == nil }); i >= 0 {
		return fieldErrorf("middleware", "%d of %d is nil: remove it", i+1, len(all))
	}
	return nil
}

package outbox

import (
	"context"
	"fmt"
	"slices"

	"jetmesh/mesh"
)

// WithContextHeaders returns a client whose events get the named headers from their context: those of [mesh.WithHeader],
// and in a handler those of its event. An event's own header wins, even if it is empty. Each call adds to the list. The
// header "tenant" needs no listing, because it always travels.
//
//	box = box.WithContextHeaders("region", "baggage")
//
// It applies to written, published, scheduled and debounced events, to [Client.CancelDebounced] and to
// [Client.SetRecurring]. A flow keeps the headers of its Start for all its requests.
//
// "baggage" is OpenTelemetry's baggage. If it exceeds 2 KiB, the event is written without it, and a warning is logged.
//
// The list has at most 16 names, and none of the mesh, of flows or of webhooks. An invalid list is reported by each use of
// a transaction, and at a service's start for the client's handlers.
func (c Client[Tx]) WithContextHeaders(names ...string) Client[Tx] {
	added := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(c.headers, name) })
	c.headers = slices.Concat(c.headers, added)
	if err := c.headers.Check(); err != nil {
		c.invalid = fmt.Errorf("outbox: %w", err)
	}
	return c
}

// WithBeforeHandler returns a client that calls fn in the transaction of each of its handlers, after the inbox note and
// before the handler. An error fails the attempt. The functions of several calls run in their order. For row-level
// security:
//
//	box = box.WithBeforeHandler(func(ctx context.Context, tx pgx.Tx) error {
//		tenant := mesh.Header(ctx, "tenant")
//		if tenant == "" {
//			return errors.New("the event has no tenant")
//		}
//		_, err := tx.Exec(ctx, `select set_config('app.tenant', $1, true)`, tenant)
//		return err
//	})
//
// fn runs for [Handle], for the participants of flows, and before a flow's Done, Undone and Late. It does not run for
// [Client.InTx] or [OnReset], which have no event. A service's start refuses a [HandleBatch] with such a client, because one
// transaction may hold the events of several tenants.
func (c Client[Tx]) WithBeforeHandler(fn func(ctx context.Context, tx Tx) error) Client[Tx] {
	if fn != nil {
		c.before = append(slices.Clip(c.before), fn)
	}
	return c
}

func (c Client[Tx]) runBefore(ctx context.Context, tx Tx) error {
	for _, fn := range c.before {
		if err := fn(ctx, tx); err != nil {
			return fmt.Errorf("outbox: before the handler: %w", err)
		}
	}
	return nil
}

// withBefore returns a handler that first calls the functions of [Client.WithBeforeHandler]. A nil fn stays nil.
func withBefore[Tx, T any](c Client[Tx], fn func(context.Context, Tx, mesh.Delivery[T]) error) func(context.Context, Tx, mesh.Delivery[T]) error {
	if c.before == nil || fn == nil {
		return fn
	}
	return func(ctx context.Context, tx Tx, d mesh.Delivery[T]) error {
		if err := c.runBefore(ctx, tx); err != nil {
			return err
		}
		return fn(ctx, tx, d)
	}
}

func errBatchWithBefore(consumer string) error {
	return &mesh.FieldError{Field: "client", Reason: fmt.Sprintf("of the batch handler of %.80s has WithBeforeHandler, but a batch may hold several tenants "+
		"in one transaction: use Handle, or give HandleBatch a client without WithBeforeHandler and run the statement for each event", consumer)}
}

package flow

import (
	"context"
	"errors"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Request declares a request with a payload of type Q and a reply of type R, both JSON. The flow that asks and the
// participant that answers share the declaration:
//
//	var CollectPayment = flow.Request[Payment, Receipt]{Consumer: "payments", Type: "payment.collect"}
type Request[Q, R any] struct {
	Consumer, Type string

	// Deprecated: [Handle] and [HandleUndo] use the schema of their client.
	Schema outbox.Schema
}

// An Undo declares the event that undoes a request with a payload of type Q. It has the request's consumer, and its
// handler must use the same database and schema, because the two share the barrier.
type Undo[Q any] struct {
	Consumer, Type string

	// Deprecated: [Handle] and [HandleUndo] use the schema of their client.
	Schema outbox.Schema
}

// None is the type of a reply without data.
type None struct{}

// A Refusal is the error with which a participant's handler refuses a request or an undo.
type Refusal struct {
	Reason string `json:"reason"`
}

func (r *Refusal) Error() string { return "flow: refused: " + r.Reason }

// Refused returns a [*Refusal].
func Refused(reason string) error { return &Refusal{Reason: reason} }

// ErrReplyLater, returned by the handler of a request, commits its work without a reply. Store the [Caller], and call
// [Answer] from a later transaction.
var ErrReplyLater = errors.New("flow: the reply follows later")

// Handle makes the participant's subscription for a request. It runs the barrier, fn and the reply in one transaction
// of the client, as [outbox.Handle] does. fn does not run for a duplicate request, which gets the first answer again.
// Nor does it run for a request that arrives after its undo.
//
// If fn returns a [Refusal], its changes are rolled back, and the flow undoes its earlier steps. Any other error is
// retried as usual, while the flow waits for its deadline. See also [ErrReplyLater].
func Handle[Tx, Q, R any](box outbox.Client[Tx], r Request[Q, R], fn func(ctx context.Context, tx Tx, d mesh.Delivery[Q]) (R, error)) mesh.Subscription {
	sub := outbox.Handle(box, mesh.Route[Q]{Consumer: r.Consumer, Type: r.Type}, participate(box, false, fn))
	return meshaccess.Private.WithShapes(sub.Invalid(checkSchema(box, r.Schema)), r.shapes)
}

// HandleUndo makes the participant's subscription for an undo. fn runs once, and only if the request had its effect; the
// flow gets its reply in any case. If fn returns a [Refusal], its changes are rolled back, and the flow is dead.
func HandleUndo[Tx, Q any](box outbox.Client[Tx], u Undo[Q], fn func(ctx context.Context, tx Tx, d mesh.Delivery[Q]) error) mesh.Subscription {
	sub := outbox.Handle(box, mesh.Route[Q]{Consumer: u.Consumer, Type: u.Type}, participate(box, true, withoutData(fn)))
	return sub.Invalid(checkSchema(box, u.Schema))
}

func withoutData[Q, Tx any](fn func(context.Context, Tx, mesh.Delivery[Q]) error) func(context.Context, Tx, mesh.Delivery[Q]) (None, error) {
	if fn == nil {
		return nil
	}
	return func(ctx context.Context, tx Tx, d mesh.Delivery[Q]) (None, error) { return None{}, fn(ctx, tx, d) }
}

// participate wraps a participant's handler with the barrier and the reply. It returns nil if fn is nil, so that the
// mesh reports the missing handler.
func participate[Q, R, Tx any](box outbox.Client[Tx], undo bool,
	fn func(context.Context, Tx, mesh.Delivery[Q]) (R, error)) func(context.Context, Tx, mesh.Delivery[Q]) error {
	if fn == nil {
		return nil
	}
	return func(ctx context.Context, own Tx, d mesh.Delivery[Q]) error {
		c, err := CallerOf(d)
		if err != nil {
			return err
		}
		if c.Undo != undo {
			return mesh.Permanent(errors.New("flow: the flow and the participant disagree whether " + d.Type + " is a request or an undo"))
		}
		tx, err := flowstore.Open(box, own)
		if err != nil {
			return err
		}
		exec := func(statement string) error {
			_, err := tx.Exec(ctx, statement)
			return flowstore.Explain(statement, err)
		}
		// A refused undo must leave no row in the barrier, so that it can be retried. A refused request must keep its
		// row locked, or a duplicate could take effect before the refusal is stored.
		if undo {
			if err := exec(`savepoint jetmesh_flow`); err != nil {
				return err
			}
		}
		first, err := c.passBarrier(ctx, tx, undo, d.Headers[flowstate.HeaderExpires])
		switch {
		case err != nil:
			return err
		case !first && undo:
			return c.confirmUndo(ctx, tx)
		case !first:
			d.Note("no effect: the request is a duplicate, was undone, or has expired")
			return c.repeatAnswer(ctx, tx)
		case !undo:
			if err := exec(`savepoint jetmesh_flow`); err != nil {
				return err
			}
		}
		reply, err := fn(ctx, own, d)
		if refusal, ok := errors.AsType[*Refusal](err); ok {
			if err := exec(`rollback to savepoint jetmesh_flow`); err != nil {
				return err
			}
			return c.refuse(ctx, tx, refusal.Reason)
		}
		switch {
		case errors.Is(err, ErrReplyLater) && undo:
			// The barrier would confirm a repeated undo at once, although this undo is still unfinished.
			return mesh.Permanent(errors.New("flow: an undo cannot reply later: return mesh.Postpone until it is complete"))
		case errors.Is(err, ErrReplyLater):
			return nil
		case err != nil:
			return err
		}
		return c.reply(ctx, tx, &reply)
	}
}

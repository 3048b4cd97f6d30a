package flow

import (
	"context"
	"errors"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Request declares a request with a payload of type Q and a reply of type R, both JSON. The flow that asks and the
// participant that answers share the declaration:
//
//	var CollectPayment = flow.Request[Payment, Receipt]{Consumer: "payments", Type: "payment.collect"}
type Request[Q, R any] struct {
	Consumer, Type string
}

// An Undo declares the event that undoes a request with a payload of type Q. It has the request's consumer, and its
// handler must use the same database and schema, because the two share the barrier.
type Undo[Q any] struct {
	Consumer, Type string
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
//
// A rollback does not take back a call to an outside system. If fn makes one, send [Caller].Key as its idempotency key,
// and undo it with [HandleUndoAlways]. Refuse only if no attempt can have had an effect, because no undo follows.
func Handle[Tx, Q, R any](box outbox.Client[Tx], r Request[Q, R], fn func(ctx context.Context, tx Tx, d mesh.Delivery[Q]) (R, error)) mesh.Subscription {
	sub := barrierFirst(box, r.Consumer, r.Type, participate(box, asRequest, fn))
	return engine.WithShapes(sub, r.shapes)
}

// HandleUndo makes the participant's subscription for the undo of a request that changes only the client's database. fn
// runs once, and only if the request has committed; the flow gets its reply in any case. If fn returns a [Refusal], its
// changes are rolled back, and the flow is dead.
func HandleUndo[Tx, Q any](box outbox.Client[Tx], u Undo[Q], fn func(ctx context.Context, tx Tx, d mesh.Delivery[Q]) error) mesh.Subscription {
	return handleUndo(box, u, asUndo, fn)
}

// HandleUndoAlways is [HandleUndo] for a request that calls an outside system, such as a payment gateway. That call may
// have had its effect although the request's handler failed, so fn also runs if the request has never committed. It does
// not run for a refused request, or again after it has succeeded.
//
// fn must cancel the call by [Caller].Key, and must not rely on rows that the request writes. It never runs at the same
// time as the request's transaction, but a call that timed out may still be on its way. So if the system does not know the
// key, fn is done only if the system will refuse that call. Otherwise write an event with NotBefore in tx, whose handler
// cancels by the key again. A call that arrives after that stays in effect. Do not wait with [mesh.Postpone], because the
// request is retried until the undo commits.
func HandleUndoAlways[Tx, Q any](box outbox.Client[Tx], u Undo[Q], fn func(ctx context.Context, tx Tx, d mesh.Delivery[Q]) error) mesh.Subscription {
	return handleUndo(box, u, asUndoAlways, fn)
}

func handleUndo[Tx, Q any](box outbox.Client[Tx], u Undo[Q], as role, fn func(context.Context, Tx, mesh.Delivery[Q]) error) mesh.Subscription {
	return barrierFirst(box, u.Consumer, u.Type, participate(box, as, withoutData(fn)))
}

// barrierFirst makes a subscription in which the barrier comes before the payload. A request that does not decode has had
// no effect, so its undo must be confirmed, although that has the same payload.
func barrierFirst[Tx, Q any](box outbox.Client[Tx], consumer, eventType string, fn func(context.Context, Tx, mesh.Delivery[Q]) error) mesh.Subscription {
	return engine.Lenient(outbox.Handle(box, mesh.Route[Q]{Consumer: consumer, Type: eventType}, fn))
}

// A role says what a participant's handler takes.
type role int

const (
	asRequest role = iota
	asUndo
	asUndoAlways
)

func withoutData[Q, Tx any](fn func(context.Context, Tx, mesh.Delivery[Q]) error) func(context.Context, Tx, mesh.Delivery[Q]) (None, error) {
	if fn == nil {
		return nil
	}
	return func(ctx context.Context, tx Tx, d mesh.Delivery[Q]) (None, error) { return None{}, fn(ctx, tx, d) }
}

// participate wraps a participant's handler with the barrier and the reply. It returns nil if fn is nil, so that the
// mesh reports the missing handler.
func participate[Q, R, Tx any](box outbox.Client[Tx], as role,
	fn func(context.Context, Tx, mesh.Delivery[Q]) (R, error)) func(context.Context, Tx, mesh.Delivery[Q]) error {
	if fn == nil {
		return nil
	}
	undo := as != asRequest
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
		expires := d.Headers[flowstate.HeaderExpires]
		if as == asUndoAlways {
			recorded, err := c.assumeRequest(ctx, tx, expires)
			if err != nil {
				return err
			}
			if !recorded { // an earlier undo may have been purged with it
				return c.refuse(ctx, tx, "the request has expired, and the barrier has no record of it: check its effect by hand")
			}
		}
		first, err := c.passBarrier(ctx, tx, undo, expires)
		switch {
		case err != nil:
			return err
		case !first && undo:
			d.Note("no effect: the undo is a duplicate, or its request was refused or has never committed")
			return c.confirmUndo(ctx, tx)
		case !first:
			d.Note("no effect: the request is a duplicate, was undone, or has expired")
			return c.repeatAnswer(ctx, tx)
		case !undo:
			if err := exec(`savepoint jetmesh_flow`); err != nil {
				return err
			}
		}
		if err := consume.CallOf(d.Call).DecodeError(); err != nil {
			return err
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

package flow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Subscription returns the handler of the definition's replies, deadlines and awaited events. Run it in at least one
// process.
//
// It subscribes to the awaited topics from the start of its oldest open flow, so a flow may start before the handler
// first runs. While the database fails, it postpones its events. A service's start reports mistakes in the definition.
func (r Runner[S, Tx]) Subscription() mesh.Subscription {
	d := r.Definition
	h := &handler[S, Tx]{Runner: r}
	consumer := flowstate.Consumer(d.Name)
	// The client's function must wait until the flow and its headers are read; see [handler.call].
	sub := engine.BuiltIn(outbox.Handle(r.Outbox.Core().Plain(), mesh.RawRoute(consumer, mesh.AnyType), h.handle))
	var err error
	if h.def, err = d.compile(); err != nil {
		return sub.Invalid(err)
	}
	sub.Binding.Handler = neverDeadLetter(sub.Binding.Handler)
	sub = engine.WithShapes(sub, h.shapes)
	sub.Title = "Runs the flows of " + d.Name
	h.def.HasLate = r.Late != nil
	for _, s := range h.def.Steps {
		for _, e := range s.Events {
			sub = engine.AlsoSubscribed(sub, e.Type, h.topicStart)
		}
	}
	return sub
}

// A handler runs the flows of one definition. It accepts events of any type, so that it also stores events for a step
// that only another version of the definition knows.
type handler[S, Tx any] struct {
	Runner[S, Tx]
	def *flowstate.Definition
}

// topicStart returns the time from which a new subscription reads an awaited topic. Earlier events would delay the
// awaited events, and could be mistaken for them. If the flows cannot be read, it returns the zero time, which means
// the topic's oldest event.
func (h *handler[S, Tx]) topicStart(ctx context.Context) time.Time {
	if h.Outbox.Core().Shared() { // a handler may be using the connection
		return time.Time{}
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var oldest flowstore.Row
	err := func() (err error) {
		defer catch(&err) // the application's code begins the transaction
		return h.Outbox.InTx(ctx, func(ctx context.Context, own Tx) error {
			tx, err := flowstore.Open(h.Outbox, own)
			if err == nil {
				oldest, err = flowstore.FindOldest(ctx, tx, tx.Schema, h.def.Name)
			}
			return err
		})
	}()
	switch {
	case errors.Is(err, flowstore.ErrNotFound):
		return time.Now().Add(-clockskew.FlowSubscription)
	case err != nil:
		return time.Time{}
	default:
		return oldest.CountsFrom().Add(-clockskew.FlowSubscription)
	}
}

// An attempt passes facts between neverDeadLetter and the handler. It travels in the context, through outbox.Handle.
type attempt struct {
	appWork   string // the application's work that this transaction has begun, such as "Done"; gets the blame for an error
	failure   string // how that work failed in the previous transaction
	permanent bool   // that failure is a mesh.Permanent
}

type attemptKey struct{}

// transactionTimeout bounds each transaction of a flow's handler.
const transactionTimeout = time.Minute

// neverDeadLetter keeps the events of flows from becoming dead letters. If a transaction fails after the application's
// work has begun, a second transaction records the failed attempt in the flow. Unlike a savepoint, this also catches a
// timeout and a failed COMMIT. Any other failure is blamed on the database, and postpones the event.
func neverDeadLetter(once mesh.Handler) mesh.Handler {
	return func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		timeout := transactionTimeout
		if end, ok := ctx.Deadline(); ok { // running into the subscription's Timeout would count as an attempt
			timeout = min(timeout, time.Until(end)/3)
		}
		run := func(a *attempt) error {
			ctx, cancel := context.WithTimeout(context.WithValue(ctx, attemptKey{}, a), timeout)
			defer cancel()
			err := once(ctx, d)
			if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return fmt.Errorf("cut off after %s (a third of the subscription's Timeout, at most a minute): %w", timeout.Round(100*time.Millisecond), err)
			}
			return err
		}
		var first attempt
		err := run(&first)
		if err != nil && first.appWork != "" {
			err = run(&attempt{failure: first.appWork + ": " + errortext.Of(err), permanent: errors.As(err, new(*mesh.PermanentError))})
		}
		if err == nil {
			return nil
		}
		return mesh.Postpone(min(max(time.Since(d.Time)/4, time.Second), 30*time.Second), invoke.Fault{Err: err})
	}
}

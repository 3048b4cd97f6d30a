package flow

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"jetmesh/internal/above/flowstore"
	"jetmesh/internal/above/meshaccess"
	"jetmesh/internal/above/outboxaccess"
	"jetmesh/internal/engine/flowstate"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Subscription returns the handler of the definition's replies, deadlines and awaited events. Run it in at least one
// process.
//
// It subscribes to the awaited topics from the start of its oldest open flow, so a flow may start before the handler
// first runs. While the database fails, it postpones its events. [mesh.Mesh.Run] reports mistakes in the definition.
func (r Runner[S, Tx]) Subscription() mesh.Subscription {
	d, h := r.Definition, &handler[S, Tx]{Runner: r}
	consumer := flowstate.Consumer(d.Name)
	sub := outbox.Handle(r.Outbox, mesh.RawRoute(consumer, mesh.AnyType), h.handle)
	var err error
	if h.def, err = d.compile(); err != nil {
		return sub.Invalid(err)
	}
	sub = sub.Invalid(checkSchema(r.Outbox, d.Schema)).Invalid(h.adoptCallbacks())
	sub = meshaccess.Private.WithShapes(meshaccess.Private.Around(sub, neverFail), d.shapes)
	sub.Title = "Runs the flows of " + d.Name
	for _, s := range h.def.Steps {
		if s.Awaits != "" {
			sub = meshaccess.Private.AlsoSubscribed(sub, consumer, s.Awaits, h.topicStart)
		}
	}
	return sub
}

// A handler takes events of any type, so that it also keeps those for a step that only another process knows.
type handler[S, Tx any] struct {
	Runner[S, Tx]
	def *flowstate.Definition
}

// clockSlack allows for differences between the clocks of the flows' database, the publishers' and this process.
const clockSlack = 5 * time.Minute

// topicStart returns where a first subscription begins. Earlier events would delay the awaited ones, and could be taken
// for them. If the flows cannot be read, it returns the zero time: the oldest event.
func (h *handler[S, Tx]) topicStart(ctx context.Context) time.Time {
	if outboxaccess.Private.Shared(h.Outbox) { // a handler may be using the connection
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
		return time.Now().Add(-clockSlack)
	case err != nil:
		return time.Time{}
	default:
		return oldest.StartedAt.Add(-clockSlack)
	}
}

// An attempt passes facts between neverFail and the handler, across outbox.Handle.
type attempt struct {
	suspect string // the application's part in the transaction, once it has begun
	failure string // how that part failed in the previous transaction
}

type attemptKey struct{}

// transactionTimeout bounds each transaction of a flow's handler.
const transactionTimeout = time.Minute

// neverFail keeps the events of flows from becoming dead letters. If a transaction fails after the application's part
// has begun, a second one counts the failure in the flow. Unlike a savepoint, that also catches a timeout and a failed
// COMMIT. Any other failure is the database's, and postpones the event.
func neverFail(once mesh.Handler) mesh.Handler {
	return func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		timeout := transactionTimeout
		if end, ok := ctx.Deadline(); ok { // running into the subscription's Timeout would count as an attempt
			timeout = min(timeout, time.Until(end)/3)
		}
		run := func(a *attempt) error {
			ctx, cancel := context.WithTimeout(context.WithValue(ctx, attemptKey{}, a), timeout)
			defer cancel()
			return once(ctx, d)
		}
		var first attempt
		err := run(&first)
		if err != nil && first.suspect != "" {
			err = run(&attempt{failure: first.suspect + ": " + err.Error()})
		}
		return mesh.Postpone(min(max(time.Since(d.Time)/4, time.Second), 30*time.Second), err)
	}
}

func (h *handler[S, Tx]) handle(ctx context.Context, own Tx, d mesh.Delivery[[]byte]) error {
	tx, err := flowstore.Open(h.Outbox, own)
	if err != nil {
		return err
	}
	var row flowstore.Row
	if d.Type == flowstate.TypeTimer {
		row, err = tx.LockID(ctx, d.AggregateID)
	} else {
		row, err = tx.Lock(ctx, h.def.Name, d.AggregateID)
	}
	if errors.Is(err, flowstore.ErrNotFound) || err == nil && row.Definition != h.def.Name {
		return tx.Drop(ctx, h.def.Name, d.Type)
	}
	if err != nil {
		return err
	}
	if d.Type == flowstate.TypeTimer && d.ID != row.TimerID { // a failover that loses commits reuses timers' numbers
		return nil
	}
	a := ctx.Value(attemptKey{}).(*attempt)
	m := message(d)
	m.Now, m.Failure = row.Now, a.failure
	result := flowstate.Next(h.def, row.Flow, m)
	if err := tx.Save(ctx, row, result); err != nil {
		if errors.As(err, new(*mesh.FieldError)) && result.Send != nil { // such as a request that is too large
			a.suspect = "send " + result.Send.To.Type
		}
		return err
	}
	ctx = mesh.WithTraceID(ctx, row.TraceID)
	switch {
	case result.Call == flowstate.Done && h.Done != nil:
		a.suspect = "Done"
		return call(ctx, own, h.Done, &result.Flow)
	case result.Call == flowstate.Undone && h.Undone != nil:
		a.suspect = "Undone"
		return call(ctx, own, h.Undone, &result.Flow)
	}
	return nil
}

func call[S, Tx any](ctx context.Context, tx Tx, fn func(context.Context, Tx, Flow[S]) error, f *flowstate.Flow) (err error) {
	defer catch(&err)
	v, err := view[S](f)
	if err != nil {
		return err
	}
	return fn(ctx, tx, v)
}

// message never fails: a timer that does not decode has a number that no flow has, and a refusal needs no reason.
func message(d mesh.Delivery[[]byte]) flowstate.Message {
	m := flowstate.Message{Type: d.Type, EventID: d.ID, Key: d.Headers[flowstate.HeaderKey]}
	switch d.Type {
	case flowstate.TypeTimer:
		var t flowstore.Timer
		_ = json.Unmarshal(d.Data, &t)
		m.Timer = t.Number
	case flowstate.TypeRefused, flowstate.TypeUndoRefused:
		var r Refusal
		_ = json.Unmarshal(d.Data, &r)
		m.Reason = r.Reason
	default:
		m.Answer = flowstate.Answer{ContentType: d.ContentType, Payload: d.Data}
	}
	return m
}

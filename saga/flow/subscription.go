package flow

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/flowstate"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/flowstore"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Subscription returns the handler of the definition's replies, deadlines and awaited events. Give it to
// [mesh.Mesh.Handle] in at least one process. db is the database in which the flows start, as for [outbox.Once].
//
// It subscribes to the awaited topics from the start of its oldest open flow, so a flow may start before the handler
// first runs. While the database fails, it postpones its events. [mesh.Mesh.Run] reports mistakes in the definition.
func (d Definition[S]) Subscription(db outbox.Beginner) mesh.Subscription {
	h := &handler[S, pgx.Tx]{done: d.Done, undone: d.Undone}
	h.open = func(tx pgx.Tx) (flowstore.Tx, error) { return flowstore.Pgx(d.schema(), tx) }
	if pool, ok := db.(*pgxpool.Pool); ok { // any other db may be one connection, which a handler is using
		h.pool = anydriver.PgxQuerier{DB: pool}
	}
	sub := h.bind(d, d.schema().OnceRaw(db, flowstate.Consumer(d.Name), mesh.AnyType, h.handle))
	if d.DoneSQL != nil && d.Done == nil || d.UndoneSQL != nil && d.Undone == nil {
		return sub.Invalid(fmt.Errorf("flow: definition %q has DoneSQL or UndoneSQL: use SubscriptionSQL, or set Done and Undone", d.Name))
	}
	return sub
}

// SubscriptionSQL is [Definition.Subscription] for database/sql. It calls DoneSQL and UndoneSQL.
func (d Definition[S]) SubscriptionSQL(db *sql.DB) mesh.Subscription {
	h := &handler[S, *sql.Tx]{done: d.DoneSQL, undone: d.UndoneSQL, pool: anydriver.SQL{DB: db}}
	h.open = func(tx *sql.Tx) (flowstore.Tx, error) { return flowstore.SQL(d.schema(), tx) }
	sub := h.bind(d, d.schema().OnceRawSQL(db, flowstate.Consumer(d.Name), mesh.AnyType, h.handle))
	if d.Done != nil && d.DoneSQL == nil || d.Undone != nil && d.UndoneSQL == nil {
		return sub.Invalid(fmt.Errorf("flow: definition %q has Done or Undone: use Subscription, or set DoneSQL and UndoneSQL", d.Name))
	}
	return sub
}

// A handler takes events of any type, so that it also keeps those for a step that only another process knows.
type handler[S, Tx any] struct {
	def          *flowstate.Definition
	pool         anydriver.Querier // optional
	open         func(Tx) (flowstore.Tx, error)
	done, undone func(context.Context, Tx, Flow[S]) error
}

func (h *handler[S, Tx]) bind(d Definition[S], sub mesh.Subscription) mesh.Subscription {
	var err error
	if h.def, err = d.compile(); err != nil {
		return sub.Invalid(err)
	}
	sub = sub.Around(sibling.Only, neverFail).WithShapes(sibling.Only, d.shapes)
	sub.Title = "Runs the flows of " + d.Name
	start := func(ctx context.Context) time.Time { return h.topicStart(ctx, d.schema()) }
	for _, s := range h.def.Steps {
		if s.Awaits != "" {
			sub = sub.AlsoSubscribed(sibling.Only, flowstate.Consumer(d.Name), s.Awaits, start)
		}
	}
	return sub
}

// clockSlack allows for differences between the clocks of the flows' database, the publishers' and this process.
const clockSlack = 5 * time.Minute

// topicStart returns where a first subscription begins. Earlier events would delay the awaited ones, and could be taken
// for them. If the flows cannot be read, it returns the zero time: the oldest event.
func (h *handler[S, Tx]) topicStart(ctx context.Context, schema outbox.Schema) time.Time {
	if h.pool == nil {
		return time.Time{}
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	switch oldest, err := flowstore.FindOldest(ctx, h.pool, schema, h.def.Name); {
	case errors.Is(err, flowstore.ErrNotFound):
		return time.Now().Add(-clockSlack)
	case err != nil:
		return time.Time{}
	default:
		return oldest.StartedAt.Add(-clockSlack)
	}
}

// An attempt passes facts between neverFail and the handler, across outbox.Once.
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
	tx, err := h.open(own)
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
	case result.Call == flowstate.Done && h.done != nil:
		a.suspect = "Done"
		return call(ctx, own, h.done, &result.Flow)
	case result.Call == flowstate.Undone && h.undone != nil:
		a.suspect = "Undone"
		return call(ctx, own, h.undone, &result.Flow)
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

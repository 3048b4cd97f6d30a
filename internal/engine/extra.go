package engine

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

// An extra is what jetmesh's own packages add to a subscription. It is stored in [mesh.Binding].Extra.
type extra struct {
	database  handlerdb.Database // of a transactional handler, a read model or a task
	budget    *consume.Budget    // memory limit for buffered messages; nil limits only their number
	readModel *readModel         // set in place of a handler
	task      *task              // set in place of a handler
	atEnd     []func()

	builtIn       bool // the handler is jetmesh's own, and gets no middleware
	lenient       bool // see [consume.Decoding]
	exhaustedInTx bool // the binding's OnExhausted has a transaction

	asked          time.Time               // what FromNow means; zero for the start of the run
	alsoSubscribed map[string]consume.From // by event type
	shapes         func([]shape.Reader) ([]shape.Reader, []shape.Writer)
}

func extraOf(s mesh.Subscription) extra {
	x, _ := s.Binding.Extra.(extra)
	return x
}

func with(s mesh.Subscription, change func(*extra)) mesh.Subscription {
	x := extraOf(s)
	change(&x)
	s.Binding.Extra = x
	return s
}

// InDatabase makes the handler wait for a connection of db before its attempt begins.
func InDatabase(s mesh.Subscription, db handlerdb.Database) mesh.Subscription {
	return with(s, func(x *extra) { x.database = db })
}

// Database returns the database of a handler or a task, or nil.
func Database(s mesh.Subscription) handlerdb.Database {
	if x := extraOf(s); x.readModel == nil {
		return x.database
	}
	return nil
}

// Within makes s share a memory budget with other subscriptions.
func Within(s mesh.Subscription, b *consume.Budget) mesh.Subscription {
	return with(s, func(x *extra) { x.budget = b })
}

// BuiltIn keeps the application's middleware away from the handler.
func BuiltIn(s mesh.Subscription) mesh.Subscription {
	return with(s, func(x *extra) { x.builtIn = true })
}

// Lenient makes the handler run even if the payload does not decode; see [consume.Decoding].
func Lenient(s mesh.Subscription) mesh.Subscription {
	return with(s, func(x *extra) { x.lenient = true })
}

// OnExhaustedInTx is [mesh.OnExhausted] for a transactional handler. fn finds its [invoke.LastCall] in its context.
func OnExhaustedInTx(s mesh.Subscription, fn mesh.Handler) mesh.Subscription {
	s = with(s, func(x *extra) { x.exhaustedInTx = true })
	if fn == nil {
		return mesh.OnExhausted(s, nil)
	}
	return mesh.OnExhausted(s, func(ctx context.Context, d mesh.Delivery[[]byte], _ error) error { return fn(ctx, d) })
}

// WithShapes sets a function that gets the handler's readers, and returns the result of [Shapes]. A flow's handler hides
// its types.
func WithShapes(s mesh.Subscription, fn func([]shape.Reader) ([]shape.Reader, []shape.Writer)) mesh.Subscription {
	return with(s, func(x *extra) { x.shapes = fn })
}

// AlsoSubscribed subscribes a handler of AnyType to a published type. find returns the start; the zero time means the
// oldest event.
func AlsoSubscribed(s mesh.Subscription, eventType string, find func(context.Context) time.Time) mesh.Subscription {
	return with(s, func(x *extra) {
		topics := map[string]consume.From{eventType: {Find: &find}}
		maps.Copy(topics, x.alsoSubscribed)
		x.alsoSubscribed = topics
	})
}

// AtEnd adds a function that [Engine.Run] calls after the last handler, to release what the handlers share.
func AtEnd(s mesh.Subscription, fn func()) mesh.Subscription {
	return with(s, func(x *extra) { x.atEnd = append(slices.Clip(x.atEnd), fn) })
}

// Reusable returns the subscriptions without their AtEnd functions, so that one run after another can use them. end
// calls those functions. FromNow then means the time of the first call, however long a run waits.
func Reusable(subs []mesh.Subscription) (reusable []mesh.Subscription, end func()) {
	var ends []func()
	now := time.Now()
	for _, s := range subs {
		reusable = append(reusable, with(s, func(x *extra) {
			ends = append(ends, x.atEnd...)
			x.atEnd = nil
			x.asked = cmp.Or(x.asked, now)
		}))
	}
	return reusable, func() {
		for _, fn := range ends {
			fn()
		}
	}
}

// routesOf returns the routes of a subscription's handler, as the program has declared them.
func routesOf(s mesh.Subscription) (routes []consume.Route) {
	b := s.Binding
	if b.Handler == nil {
		return nil
	}
	for _, eventType := range slices.AppendSeq([]string{b.Type}, maps.Keys(extraOf(s).alsoSubscribed)) {
		routes = append(routes, consume.Route{Consumer: b.Consumer, EventType: eventType})
	}
	return routes
}

// topicsOf returns the routes that subscribe to published events, each with its start.
func topicsOf(s mesh.Subscription) map[consume.Route]consume.From {
	b, x := s.Binding, extraOf(s)
	topics := map[consume.Route]consume.From{}
	for eventType, from := range x.alsoSubscribed {
		topics[consume.Route{Consumer: b.Consumer, EventType: eventType}] = from
	}
	if b.From != (mesh.From{}) {
		from := consume.From{Now: b.From == mesh.FromNow, Time: b.From.Time(), Retention: b.Retention}
		if from.Now {
			from.Asked = x.asked
		}
		topics[consume.Route{Consumer: b.Consumer, EventType: b.Type}] = from
	}
	return topics
}

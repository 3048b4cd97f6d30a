package outbox

import (
	"context"
	"fmt"
	"reflect"

	"jetmesh/internal/engine"
	"jetmesh/internal/outbox/inbox"
	"jetmesh/mesh"
)

// OnExhausted is [mesh.OnExhausted] for a subscription made with [Handle] or [HandleBatch]. fn gets a transaction of the
// handler's client, and takes effect once for each exhaustion. The transaction commits if fn returns nil or [mesh.Handled].
//
// fn does not run if the handler has committed, even after its Timeout. The event then counts as handled. Once fn has
// committed, only an operator's replay, edit or rebuild runs the handler. Until then, an event with the same key is exhausted
// at once, without a call of either. These promises hold while every process of the subscription has the function.
//
// The functions of [Client.WithBeforeHandler] run before fn too. Each call of the handler takes one more round trip.
func OnExhausted[Tx any](s mesh.Subscription, fn func(ctx context.Context, tx Tx, d mesh.Delivery[[]byte], cause error) error) mesh.Subscription {
	db, ok := engine.Database(s).(*inbox.DB[Tx])
	if !ok {
		return s.Invalid(&mesh.FieldError{Field: "onExhausted", Reason: fmt.Sprintf("of subscriber %.80q takes a %s, but its handler does not: "+
			"make the handler with outbox.Handle and the same type of transaction, or use mesh.OnExhausted", s.Name, reflect.TypeFor[Tx]())})
	}
	return engine.OnExhaustedInTx(s, inbox.OnExhausted(db, fn))
}

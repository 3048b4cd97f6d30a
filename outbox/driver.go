package outbox

import (
	"context"
	"fmt"
	"reflect"

	"jetmesh/internal/message/lineage"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// A driver runs statements in the caller's transaction.
type driver interface {
	anydriver.Conn
	// input returns a select of the events' columns and ordinal, with parameters from $2 on.
	input(in *writeInput) (query string, args []any, err error)
	// payload returns the SQL expression for a single event's payload, and the value of its parameter $8.
	payload(data []byte) (expression string, arg any)
}

type scanner = anydriver.Scanner

// A txConn is the caller's transaction, whatever its type.
type txConn struct {
	driver
	identity any // the same for all calls in one transaction, as far as the driver allows
}

// traced returns a context with a trace id: its own, or else the one that the transaction's events share.
func (c txConn) traced(ctx context.Context) context.Context {
	if mesh.TraceID(ctx) != "" {
		return ctx
	}
	shared := lineage.OfTx(c.identity)
	if shared.ID() == "" {
		var first mesh.Event
		first.Trace(ctx)
		shared.Offer(first.TraceID)
	}
	return inTrace(ctx, shared.ID())
}

func refuseTx(reason string) error {
	return fmt.Errorf("outbox: %w", &mesh.FieldError{Field: "tx", Reason: reason})
}

func isNil(value any) bool {
	v := reflect.ValueOf(value)
	return !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil()
}

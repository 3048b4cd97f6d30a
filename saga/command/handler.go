package command

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/internal/jsonx/jsonfields"
	"jetmesh/mesh"
)

// A Delivery is one attempt to execute one command.
type Delivery[T any] struct {
	Command     // the command when it was claimed
	Data    T   // the payload, decoded
	Attempt int // starts at 1; if higher, an earlier attempt may have had some or all of its effect
}

// A Handler executes the commands of one type. Make one with [On] or [OnRaw].
type Handler struct {
	consumer, commandType string
	fn                    func(context.Context, Delivery[[]byte]) error
	err                   error
}

// On returns a handler for one command type of a consumer. fn returns nil for success, an error for a later retry, or
// an error wrapped by [mesh.Permanent] or [mesh.RetryAfter].
//
// fn may run more than once for the same command, even concurrently if a process was paused for longer than its lease.
// It must be idempotent by the command's idempotency key, or by its id if it has no key. The context carries the
// command's trace id, and ends at the executor's Timeout or when the claim on the command is lost.
//
// The payload is decoded from JSON into T, as by [mesh.Handle]: unknown fields are ignored, and a missing field fails the
// attempt, which is retried. If the payload cannot be decoded otherwise, the command is exhausted at once.
func On[T any](consumer, commandType string, fn func(context.Context, Delivery[T]) error) Handler {
	if fn == nil {
		return OnRaw(consumer, commandType, nil)
	}
	h := newHandler(consumer, commandType)
	h.fn = func(ctx context.Context, raw Delivery[[]byte]) error {
		d := Delivery[T]{Command: raw.Command, Attempt: raw.Attempt}
		if err := jsonfields.Unmarshal(raw.Data, &d.Data); err != nil {
			return mesh.Undecodable(d.Data, err)
		}
		return fn(ctx, d)
	}
	return h
}

// OnRaw is the untyped form of [On]. The command type [mesh.AnyType] matches every type that has no handler of its own.
func OnRaw(consumer, commandType string, fn func(context.Context, Delivery[[]byte]) error) Handler {
	h := newHandler(consumer, commandType)
	h.fn = fn
	if fn == nil {
		h.err = errors.Join(h.err, &mesh.FieldError{Field: "handler", Reason: fmt.Sprintf("for %s %s is nil", consumer, commandType)})
	}
	return h
}

func newHandler(consumer, commandType string) Handler {
	e := mesh.Event{Consumer: consumer, Type: commandType, AggregateType: "-", AggregateID: "-", Payload: []byte("{}")}
	if commandType == mesh.AnyType {
		e.Type = "any"
	}
	return Handler{consumer: consumer, commandType: commandType, err: renameTypeField(e.Validate())}
}

// isInvalid reports whether err is a validation error, which no retry can fix.
func isInvalid(err error) bool {
	field, key := (*mesh.FieldError)(nil), (*mesh.KeyError)(nil)
	return errors.As(err, &field) || errors.As(err, &key)
}

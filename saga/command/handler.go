package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"jetmesh/mesh"
)

// A Delivery is one attempt to execute one command.
type Delivery[T any] struct {
	Command     // as it was claimed
	Data    T   // the payload, decoded
	Attempt int // 1 for the first; from the second on an earlier one may have had its effect, in part or whole
}

// A Handler executes the commands of one type. Make one with [On] or [OnRaw].
type Handler struct {
	consumer, commandType string
	fn                    func(context.Context, Delivery[[]byte]) error
	err                   error
}

// On makes a handler for one command type of a consumer. fn returns nil for success, an error to be called again later,
// or an error wrapped by [mesh.Permanent] or [mesh.RetryAfter]. It may run more than once for the same command, also at
// the same time when its process was stopped over its lease, and must be idempotent by the idempotency key, or the id of
// a command without one. Its context carries the command's trace id, and ends at the executor's Timeout, or when the
// claim on the command is lost. The payload is decoded from JSON into T; fields that T does not have are ignored. A
// payload that does not decode fails the command permanently.
func On[T any](consumer, commandType string, fn func(context.Context, Delivery[T]) error) Handler {
	if fn == nil {
		return OnRaw(consumer, commandType, nil)
	}
	return OnRaw(consumer, commandType, func(ctx context.Context, raw Delivery[[]byte]) error {
		d := Delivery[T]{Command: raw.Command, Attempt: raw.Attempt}
		if err := json.Unmarshal(raw.Data, &d.Data); err != nil {
			return mesh.Undecodable(d.Data, err)
		}
		return fn(ctx, d)
	})
}

// OnRaw is the untyped form of [On]. The command type may be [mesh.AnyType], for all that have no handler of their own.
func OnRaw(consumer, commandType string, fn func(context.Context, Delivery[[]byte]) error) Handler {
	e := mesh.Event{Consumer: consumer, Type: commandType, AggregateType: "-", AggregateID: "-", Payload: []byte("{}")}
	if commandType == mesh.AnyType {
		e.Type = "any"
	}
	h := Handler{consumer: consumer, commandType: commandType, fn: fn, err: commandFields(e.Validate())}
	if fn == nil {
		h.err = errors.Join(h.err, &mesh.FieldError{Field: "handler", Reason: fmt.Sprintf("for %s %s is nil", consumer, commandType)})
	}
	return h
}

// refused reports whether an error says that a command can never be accepted.
func refused(err error) bool {
	field, key := (*mesh.FieldError)(nil), (*mesh.KeyError)(nil)
	return errors.As(err, &field) || errors.As(err, &key)
}

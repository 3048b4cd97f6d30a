package invoke

import (
	"context"
	"errors"

	"jetmesh/mesh"
)

// A LastCall is one run of OnExhausted. The function's wrapper stores the result in it.
type LastCall struct {
	Cause error // the handler's last error

	Handled bool   // the event counts as handled
	Note    string // why it does, or why the function was not called
}

type lastCallKey struct{}

// WithLastCall returns the context of a run of OnExhausted.
func WithLastCall(ctx context.Context, c *LastCall) context.Context {
	return context.WithValue(ctx, lastCallKey{}, c)
}

// LastCallOf returns the run that got ctx, or nil.
func LastCallOf(ctx context.Context) *LastCall {
	c, _ := ctx.Value(lastCallKey{}).(*LastCall)
	return c
}

// Take returns the function's error, or nil if the function has dealt with the event. An error that is joined with
// another is still a failure.
func (c *LastCall) Take(result error) error {
	for err := result; err != nil; err = errors.Unwrap(err) {
		if reason, ok := err.(mesh.HandledError); ok {
			c.Handled = true
			c.Note = "OnExhausted has dealt with the event: " + string(reason)
			return nil
		}
	}
	return result
}

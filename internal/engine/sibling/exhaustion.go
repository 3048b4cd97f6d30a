package sibling

import (
	"context"
	"errors"
	"time"
)

// The protocol of OnExhausted is in consume/exhaustion.go.

// These error codes are stored, and operators' filters may match them.
const (
	CodeOnExhaustedRan    = "on_exhausted_ran"    // of a run that has succeeded, and leaves the event exhausted
	CodeOnExhaustedFailed = "on_exhausted_failed" // of a run that has failed, and of its event
	CodeExhaustedBefore   = "exhausted_before"    // the handler was refused, because the function has committed
)

// The states of an [Exhaustion].
const (
	ExhaustionDue       = "due"
	ExhaustionRan       = "ran"
	ExhaustionDealtWith = "dealt"
	ExhaustionGivenUp   = "givenUp"
)

// An Exhaustion is the part of a failure record that OnExhausted needs.
type Exhaustion struct {
	State      string    `json:"state,omitempty"`
	Generation int       `json:"generation,omitempty"` // the state holds only in this generation
	Code       string    `json:"code,omitempty"`       // of the handler's last error
	Message    string    `json:"message,omitempty"`
	Since      time.Time `json:"since,omitzero"`     // the function's first failure
	Failures   int       `json:"failures,omitempty"` // of the function
	Crashed    bool      `json:"crashed,omitempty"`  // the function's latest run never ended
	// MissingSince is set while the event comes only to processes that lack the function.
	MissingSince time.Time `json:"missingSince,omitzero"`

	Replay Replay `json:"replay,omitzero"`
}

// A Replay is an operator's latest replay of an event. It is zero if there was none.
type Replay struct {
	Generation int       `json:"generation"`
	At         time.Time `json:"at"`
}

// A Fence is what an inbox needs to keep a transactional handler and its OnExhausted apart.
type Fence struct {
	Generation int       // of the message
	ReplayedIn int       // the generation of an operator's latest replay; 0 if there was none
	ReplayedAt time.Time // by this process's clock
}

type fenceKey struct{}

// WithFence marks the context of an event whose handler has a transactional OnExhausted.
func WithFence(ctx context.Context, f *Fence) context.Context {
	return context.WithValue(ctx, fenceKey{}, f)
}

// FenceOf returns the fence of ctx, or nil.
func FenceOf(ctx context.Context) *Fence {
	f, _ := ctx.Value(fenceKey{}).(*Fence)
	return f
}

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
		if reason, ok := err.(DealtWith); ok {
			c.Handled = true
			c.Note = "OnExhausted has dealt with the event: " + string(reason)
			return nil
		}
	}
	return result
}

// DealtWith is the result of mesh.Handled. Its text is seen only if it counts as a failure.
type DealtWith string

func (reason DealtWith) Error() string {
	return "mesh.Handled counts only as the sole result of OnExhausted; a handler returns nil: " + string(reason)
}

// A CodedError is an error that is known only by its code and its text.
type CodedError struct{ Code, Text string }

func (e *CodedError) Error() string     { return e.Text }
func (e *CodedError) ErrorCode() string { return e.Code }

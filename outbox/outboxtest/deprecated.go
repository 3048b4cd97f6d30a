package outboxtest

import "jetmesh/outbox"

// RequireDispatched fails the test unless the event's handler has succeeded.
//
// Deprecated: use [Env.RequireHandled].
//
//go:fix inline
func (e *Env) RequireDispatched(id string) outbox.Row {
	return e.RequireHandled(id)
}

// RequireGivenUp fails the test unless the event is exhausted, with text in its last error's code or message.
//
// Deprecated: use [Env.RequireExhausted].
//
//go:fix inline
func (e *Env) RequireGivenUp(id, text string) outbox.Row {
	return e.RequireExhausted(id, text)
}

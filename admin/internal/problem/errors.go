package problem

import "errors"

// Handlers return these errors, besides those of packages outbox, saga and mesh. [Of] maps them to responses.
var (
	ErrNotFound     = errors.New("admin: there is no such record")                  // 404 not_found
	ErrPrecondition = errors.New("admin: the record has changed since it was read") // 412 precondition_failed
	ErrCursor       = errors.New("admin: the cursor was not returned by this list") // 422 invalid_cursor
	ErrUnavailable  = errors.New("admin: a required server does not answer")        // 503 unavailable
)

// Package eventstate decides which of seven states an event is in. Every list, count and filter by state asks it.
//
// The state follows from the event's row, and from whether a process reports a handler that runs on it. A row that is
// settled or exhausted has the last word, because that report may be a few seconds old.
//
// The package also has the table of the changes that an outbox row may go through, with who makes each: see [Allowed].
// The simulator checks every update against it, so a statement that makes a new kind of change needs a line there.
package eventstate

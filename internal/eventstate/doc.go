// Package eventstate decides which of seven states an event is in. Every list, count and filter by state asks it.
//
// The state follows from the event's row, and from whether a process reports a handler that runs on it. A row that is
// settled or exhausted has the last word, because that report may be a few seconds old.
package eventstate

// Package taptypes stores which event types a tap has ever handled, and which it has passed over for lack of a handler.
//
// Each tap has one document for both, so compare-and-set orders their updates: an event is passed over only within a
// recorded [Span], and a span stops growing once its type has a handler. The span is then due, and stays in the
// document until a refill covers it.
package taptypes

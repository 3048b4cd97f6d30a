// Package idempotency stores the response to each request that has an Idempotency-Key, so that a repeated request
// gets the same response and does not run the action again.
package idempotency

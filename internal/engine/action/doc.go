// Package action tells whether two events with one idempotency key stand for the same action.
//
// Usually they do. But a database that goes back in time hands out its ids again, and with them the keys that were made
// from those ids. A handler that writes its event again has the same cause, and a client that retries has the same
// payload. If both differ, the key stands for another action: that is a clash.
package action

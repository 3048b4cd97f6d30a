// Package action tells whether two events with one idempotency key stand for the same action.
//
// Usually they do. But an outbox forgets a key when it purges the key's event, or loses it in a failover, and the key may
// then be used for something else. A handler that writes its event again has the same cause, and a client that retries has
// the same payload. If both differ within one outbox, the key stands for another action: that is a clash.
//
// An operator may run a clash. Its handler then makes the same keys as for the earlier event, and so do the handlers of
// what it writes. So the run has a [Suffix], which travels in a header and is added to each of those keys.
//
// If the outbox has given the key to another tenant or aggregate, the event is new, and runs with a suffix at once. Only the
// same cause and tenant still make it a repeat, since a handler that runs again may give its aggregate another id.
// Where no inbox can tell that, the handler fails on a key that is [Taken]. That is a clash too.
package action

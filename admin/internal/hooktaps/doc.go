// Package hooktaps maintains the taps and queues of webhook endpoints in the background. It creates missing ones,
// moves endpoints from taps to queues, refills gaps from the outbox, and cleans up after removed endpoints.
package hooktaps

// Package hooktaps maintains the taps and queues of webhook endpoints in the background. It creates missing ones,
// refills gaps from the outbox, and cleans up after removed endpoints.
package hooktaps

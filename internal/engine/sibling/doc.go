// Package sibling holds the types and constants that the mesh's engine shares with other packages of this module, such
// as outbox, saga and the webhook queues. They are not public API, and may change in any release, except for values
// that are stored in NATS.
package sibling

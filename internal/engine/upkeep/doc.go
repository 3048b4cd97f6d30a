// Package upkeep looks after the data that a mesh keeps in NATS: it removes the dead letters of settled events and the leftovers
// of outboxes and processes that are gone, and copies all streams to another server. No delivery depends on it.
package upkeep

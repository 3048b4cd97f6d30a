// Package upkeep maintains the data that a mesh keeps in NATS. It removes the dead letters of settled events and the
// leftovers of outboxes and processes that are gone, finds stalled bulk jobs, and copies all streams to another NATS
// system. No delivery depends on it.
package upkeep

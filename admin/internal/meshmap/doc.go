// Package meshmap derives the map of a mesh: which service writes or publishes which event type, and which handles it.
//
// Each outbox reports its traffic from its own tables, on request. The subscriptions, their processes' handlers, the
// subscribers and the failures come from the snapshot. Nothing is stored, and nothing runs while nobody looks.
//
// A service is a name: that of an outbox, of a subscription, or of both. With the parameter byService, subscriptions
// take the name of the program that runs them instead.
package meshmap

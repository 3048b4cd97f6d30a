// Package topicwatch finds published events that do not move and subscribers that need an operator. Doctor and the admin
// overview report its results.
//
// [ReadLog] reads one outbox's database, and [ReadMesh] the documents that all relays keep in NATS. Both are cheap where
// topics are not used.
package topicwatch

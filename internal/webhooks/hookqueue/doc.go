// Package hookqueue stores and delivers the queues of webhook endpoints; see [meshtype.Queue].
//
// A [Writer] stores a copy of each event, or a [Gap] when a queue is full. An ordered queue's later events join that
// gap until it is refilled. A [Runner] leases a share of the queues and
// runs a worker for each non-empty queue, which decides which event runs next. The mesh makes the attempt itself, and
// writes its failure record and dead letter.
//
// A worker reads ahead and deletes settled copies in the background, so no delivery waits for a round trip to NATS.
// It does not read a new event that its own process has stored; see [Runner.Writer].
// Ordering applies to each event's first successful delivery: after a crash, events whose copies were not yet deleted
// are sent again. Deletions are sent in order, so the repeated events are an aggregate's latest ones, unless NATS has
// also lost a deletion.
package hookqueue

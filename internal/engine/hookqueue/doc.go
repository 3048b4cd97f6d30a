// Package hookqueue keeps the queues of webhook endpoints, see [mesh.Queue].
//
// A [Writer] stores copies of events, or a [Gap] when a queue is full. A [Runner] leases a share of the queues and decides which
// event runs next. The attempt itself, with its failure record and dead letter, is the mesh's: see mesh/queuedelivery.go.
//
// A worker reads ahead and deletes settled copies in the background, so no delivery waits for a round trip to NATS. The order is that
// of first successes: after a crash, the events whose copies were not deleted yet are sent again. Deletions go out in order, so those are
// an aggregate's latest events, unless NATS has also lost a deletion.
package hookqueue

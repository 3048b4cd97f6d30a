// Package subscribers stores in NATS which consumers subscribe to which published event types, and what each outbox
// reports about its topics.
//
// Handlers and operators write a [Subscriber]. Every relay copies it to its own database, and writes it back if NATS
// has lost it. [Subscriber.Merge] gives the same result in any order, so these writers need no coordination.
//
// All documents are in the bucket mesh-floors. A relay can neither list nor watch that bucket, so an [Index] lists the
// subscribers. A relay may write only keys of one token, so the keys use "=" as their separator. No subscription's name
// contains that character.
//
//	topics=index              Index
//	topics=consumer=<name>    Subscriber
//	topics=outbox=<source>    Report
//	topics=idle               Idle, by consumer
//	topics=fair               the events that wait for their tenant's turn, by outbox
package subscribers

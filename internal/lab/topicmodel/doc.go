// Package topicmodel is a state model of topics: numbering, copying, registration and purging. It uses no product code.
// Its tests visit every reachable state, and print the shortest path to a state that breaks a rule.
//
// # The model
//
// Writers publish two events to one outbox, each in a transaction that may stay open and may roll back. If the events
// share an aggregate, the second begins after the first has ended. One subscriber joins at any moment. Any numbered
// event may be past its retention. These faults can happen at any moment, the last two once each:
//
//   - The relay crashes, and loses its memory.
//   - The outbox's database fails over to a standby that lacks any number of its last commits.
//   - NATS loses its store.
//
// # The rules
//
//   - complete: when no work is left, the subscriber has handled every event that is due and that the database kept.
//   - once: no event has two effects.
//   - order: within an aggregate event 1, if it is due, has no effect after event 2.
//
// From now, an event is due if it commits after the subscriber has joined. From the oldest event, every event is due,
// unless it is purged, or chosen by a running purge, when the subscriber joins.
//
// # Assumptions
//
// The relay's usual path delivers the copies in the order of the outbox, at least once. One relay works at a time. The
// subscriber's own database loses nothing. Clocks agree. A subscriber is registered again within a new bucket's first
// hour. The drill tests the usual path; rebuilds, tombstones and held events are outside the model.
package topicmodel

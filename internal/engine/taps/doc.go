// Package taps declares the subscribers that get copies of another subscriber's events.
//
// A tap is an ordinary subscriber with a consumer of its own for each consumer that it listens to, its source. The tap
// stats on orders owns the consumer stats-on-orders. Relays give that consumer a copy of each of the source's events;
// see package tapcopy. From there on a copy is a row like any other.
//
// A copy has an id and a key of its own, because both are unique in an outbox. Its [Header] names the event that it
// stands for. Handlers get that event; see [Original]. So inbox notes and partners have the original's id and key.
//
// Handlers store each [Tap] in one document in NATS. Every relay copies that document to table tap, and writes it back
// if NATS has lost it.
package taps

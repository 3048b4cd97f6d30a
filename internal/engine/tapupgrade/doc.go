// Package tapupgrade converts what old releases have stored with a durable on another subscriber's subjects: taps, the
// routers of webhooks, and webhook endpoints without a queue.
//
// # Taps
//
// A tap becomes an owner of its own consumers; see package taps.
//
//  1. Each event that the tap has received and not acked gets a failure record, if it has none.
//  2. The tap is declared with the periods that it has yet to receive, including those that were trimmed.
//  3. It gets an owner's durable, with its order, AckWait and pause. The old durable is deleted.
//
// Each relay then copies its outbox's events of those periods and records, and moves the records and dead letters to
// the copies; see package tapcopy. It copies an event whose row is purged from the stream. Inbox notes stay as they are.
//
// # Webhooks
//
// The stream is divided at the start of the conversion. The new routers take the later events, and this package copies
// the earlier ones into the queues:
//
//  1. Declare the routers, and then store each endpoint's queuedAt. An endpoint that has a queue, or was moving to one,
//     has it already.
//  2. Create the queue, with the pause of the endpoint's durable.
//  3. Copy that durable's unacked messages, and then the old router's. Those that do not fit, or were trimmed, become
//     gaps, which admin servers refill.
//  4. Delete the durable. Failure records, dead letters and the delivery log stay, since the queue has its name.
//
// A mesh that had no log of failed requests gets one from its delivery log.
//
// Each step can be repeated, and no webhook process sends anything until all endpoints are converted. The package has
// its own types for endpoints and gaps, because it reads and writes the formats of 0.8.
package tapupgrade

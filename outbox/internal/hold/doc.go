// Package hold keeps an aggregate's events in Postgres while an earlier one is exhausted. It has the statements behind
// mesh.Subscription.HoldOnFailure; the relay runs them, and the handler's half is in package consume.
//
// # Protocol
//
// The rows are the only source of truth. A row's predecessor is the latest earlier row of its consumer and aggregate
// that is neither skipped nor marked as dispatched by an operator. One rule keeps the order: a handler starts only
// after the predecessor has succeeded.
//
//  1. Before the relay publishes a row, it looks up the predecessor. If there is none or it is dispatched, the message
//     says "after nothing". If it is on its way to the handler, the message names it. Otherwise the predecessor is
//     exhausted, held or not published yet, and the row becomes held: pending, with tracked_status 'held'.
//  2. The active process remembers its latest successes. It runs a message that names nothing or one of those. It
//     returns any other message: it stores an outcome "held" and acks. The relay then makes the row held.
//  3. The relay scans the held rows. Once the predecessor of an aggregate's first held row has succeeded or is gone, the
//     rows wait like those of a lagging owner, and go through step 1 again in the order of seq.
//
// So a healthy aggregate is pipelined, and whoever is in doubt holds the event and lets the rows decide.
//
// # Cases
//
//   - The head is exhausted with followers in the stream or in a lane: each names an event that has not succeeded, and
//     is returned. No unacked message remains to block trimming.
//   - A new event races with the release: its predecessor is held or not published yet, so it is held too.
//   - A replay passes step 1 like any publish, so the order of a bulk replay does not matter. Followers stay held until
//     the replay has succeeded. A parked row is an exhausted one.
//   - A held event that is skipped or erased stops being a predecessor, and the head goes on holding the others.
//   - A process is killed or loses its lease: its successor remembers no success, and returns the followers.
//   - The relay is killed, or NATS is wiped: every step is one transaction, and no state lies outside the rows.
//   - A restore loses rows: their held and returned events are gone, and their heads hold nothing. The replay of such a
//     head's dead letter says "after nothing".
//   - Predecessors are looked up in one outbox, so an aggregate id in another outbox is not held.
//   - The option is switched off: the scan releases all rows, and until then new rows are held behind them.
//   - A stored message names no predecessor: the process returns it, and the relay looks at its row.
package hold

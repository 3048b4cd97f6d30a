// Package line describes how an ordered subscriber gets each aggregate's events one at a time, in commit order. It has
// the protocol's SQL. The relay's part is in its files line*.go, and a process's part in those of package consume.
//
// A line is the unsettled events of one consumer and aggregate in one outbox. Its first event is the head, and the others
// are followers. They are sorted by place, which is usually the seq. An edited event has its original's place.
//
//	new row ─▶ follower ───────────────────▶ head ─▶ in flight ─▶ success or skip: the next row is the head
//	            │ in the relay's memory       ▲        │
//	            ▼                             │        ├─▶ retrying, postponed or exhausted: the line rests
//	           held, in the table ────────────┘        └─▶ returned: the row is the head again
//
// # Rules
//
//  1. A line has one message in flight. The next leaves once the head's success or skip is committed.
//  2. Followers travel with the head, in one message: a run. One process handles it in order, until an event does not
//     succeed or the run's time is up. It stores all the outcomes at once. The other events stay in their rows.
//  3. A process returns a message to its row if another delivery may have run it: a redelivery, or a message that is older
//     than its durable or than an unreplicated server's start. The relay sends it again only if the row is still
//     unsettled. A single event runs anyway if its failure record or the inbox would show an earlier success.
//  4. The same goes for a message that has waited in a process through a disconnect or a lapse of heartbeats. A plain
//     handler is cancelled after a disconnect of half of AckWait. If it ignores its Timeout, it keeps its message.
//  5. The latest message frees the line, not the row. So every head gets an outcome, even one that an operator has
//     skipped meanwhile. A new relay applies the stored outcomes before it sends a head.
//  6. The usual event costs no statement. The relay remembers the lines that it has sent. It probes the table for the
//     others, once for each read, and only for a consumer that may have tracked rows.
//  7. Nothing rescans followers. They become held if their line rests or is slow, or if too many wait in memory. An
//     outcome wakes its line. A check, of one probe for each line, finds the lines that operators have freed.
//  8. Held rows behind a failed head count against no bound.
//  9. Some events join no line; see [Joins].
//
// # Cases
//
//   - A process is killed: NATS redelivers its messages after AckWait, and they return to their rows. The next message
//     says so, and its events then record their starts. So a handler that kills its process is found in a run too.
//   - The relay is killed: the rows rebuild the lines. A head that was sent already is a duplicate, and the line waits for
//     the outcome of the stored message. The relay looks up the messages that are too old for that.
//   - NATS loses a message or an outcome: only the head's row names the message, so only the head is sent again.
//     If the stream has dropped the message, a process may still have it, so the line first waits for twice AckWait.
//   - Postgres changes servers or loses a row, or NATS loses its store: a handler may still run on a message that no row
//     waits for. Its line sends nothing until that stray has ended; see the relay's line_strays.go.
//   - A subscriber's database loses its last commits: a head first looks for the notes of its line's earlier events; see
//     package markkeeper.
//   - An operator skips or replays a head whose retry is not due: the line goes on at once. Otherwise the handler may be
//     running, and the line waits for its outcome. A new relay does not know of that handler.
//   - A repair or a refill reopens handled rows: they have the lowest places, and become the head in turn.
//   - A written event commits before the copy of an earlier published one is made: the trigger keep_commit_order makes it
//     held, and its line rests. Once the copy is there, the two change places; see [PlaceBehindCopies].
//   - A debounced event waits when a later one commits: that trigger moves it ahead of the later one.
//   - A consumer becomes ordered: its messages lack the relay's mark, and return to their rows. Its exhausted events hold
//     nothing until they are replayed.
//   - A consumer becomes unordered: its held rows are released.
//   - A process is frozen for longer than AckWait: a plain handler that has started can still write late.
package line

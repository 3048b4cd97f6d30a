// Package marks notices that a database has lost the effects of its transactional handlers, and stores the repair.
//
// # Noticing
//
// A database has a mark: a counter and a time, in table mark. A process with transactional handlers raises it after their
// work, and then copies it to NATS, with the outboxes whose events each consumer has handled. It reads NATS first, and then
// Postgres. So a lower counter in Postgres proves a restore, and the mark that survived dates it. The process stores a
// [Loss] for each consumer before it raises the counter again.
//
// The counter cannot prove the loss of the last seconds. So a process remembers each [Effect] until the next raise, and
// looks for their notes when it finds another server. A missing note proves a loss too. The [Change] of server is a doubt
// until every process has looked. One that has died cannot, and then the doubt raises an alarm. Meanwhile an ordered
// subscriber's event looks for the notes of its aggregate's earlier events, which the stream still has.
//
// The events of the database's own outbox need a repair only to keep their order, since their rows went back too. But those
// that it had sent have vanished, and their keys may be used again. Its relay stores that period as a [Rewind].
//
// # Waiting
//
// Ordered subscribers and flows wait for the approval of a repair. A raise that catches up
// with a higher copy notes that in the database. Only the processes that find this note wait, so a clone stops no others.
// The database also keeps its open losses, and gives them back to a NATS that has lost them.
//
// # Repairing
//
// No repair begins by itself: a restore may be deliberate, and sequences and erasures come first.
//
//	operator approves ─▶ each relay: await outcomes ──▶ reopen the rows ─▶ report its fence ─▶ publish in seq order
//	                     an ordered owner: hold that outbox's events ────▶ skip its messages up to the fence
//
// Reopened rows are pending in a new generation, and go to their owner alone. The inbox drops those whose effect survived.
// An unordered owner gets new events meanwhile. For an ordered owner the relay stops publishing, and also reopens the rows
// in flight, so that they come after the lost ones.
//
// # Copies
//
// A dump or a base backup keeps the mark's id, and takes the copy in NATS over. If its original goes on working, the original
// takes a new id. A loss found in a copy raises no alarm until the subscription runs there.
package marks

// Package topiclog turns published events into outbox rows, one for each subscriber. Such a row is called a copy. The
// active relay runs a [Log], whose writes first check that the relay still holds its lease.
//
//	Publish ─▶ topic_event ─(number)─▶ position ─(copy)─▶ outbox row for each subscriber ─▶ the relay's usual path
//
// # Numbering
//
// Numbering gives each committed event the next position in the log, in seq order. Numbering transactions run one at a
// time, so an event never gets a lower position than one that is already visible. A subscriber's progress in an event
// type is therefore a single number, its place: the position up to which the events have been processed for it. The
// head is the highest position assigned.
//
// # Copying
//
// One statement inserts a consumer's next copies in position order, across all its types, and advances its places.
// Payloads never leave Postgres. A subscriber's unsettled copies are limited; it "has room" if another batch fits
// within the limits. Two loops run the statement, and each subscriber belongs to one of them at a time:
//
//	              it lags, or has no room for a batch
//	live loop   ──────────────────────────────────────▶   backlog loop
//	            ◀──────────────────────────────────────
//	              it has reached the head, and has room
//
// The live loop numbers and copies in one transaction. It touches only the subscribers of the types that it numbered.
// While few events wait, it uses one cheaper statement for both jobs; see copyFew. The backlog
// loop serves the other subscribers in turn, and counts their unsettled copies. The place of a subscriber without room
// does not advance, and the events after that place are not purged.
//
// An operator can skip only copies. So a [subscribers.CopyRequest] makes the backlog loop copy up to a position although
// the subscriber has no room. These copies wait in the table, as the written events of a lagging owner do.
//
// A copy may share its payload with the log; see package sharedpayload.
//
// Copies are inserted without looking up their ids and keys. If one is taken, the transaction fails and runs again with
// the lookups.
//
// The places in table topic_subscriber decide which events are copied. The state in memory only decides when to copy,
// and is reloaded after an error.
//
// # At rest
//
// No loop polls Postgres while the log is idle. The relay's probe includes [ProbeColumns], and wakes the loops that have
// work.
//
// # Old snapshots
//
// A long-running query or pg_dump holds an old snapshot, which keeps Postgres from removing old row versions and index
// entries. Two mechanisms limit the cost. The search for unnumbered events starts at a lower bound (type floor), and
// the live loop takes fewer, larger steps (type pacer).
//
// # Registrations
//
// Subscribers register in NATS; see package subscribers. The sync loop polls the index of these registrations, and
// merges the changed ones into table topic_subscriber. If NATS has lost a registration, the loop restores it from the
// table. The loop also stores the outbox's report in NATS, and purges the log.
//
// A type that an ordered subscriber adds may have a history that would follow newer events of the same aggregates. Its
// place then starts at the head, and the history is kept until an operator decides; see [Log.findMisordered].
//
// # Rebuilds
//
// A rebuild delivers a subscriber's events again under a higher run number. The new run resets the subscriber's places
// at once. Copying then waits until every unsettled copy that is [Superseded] has been skipped, and only then does the
// report show the new run. A copy's id is derived from its run, so each session can repeat this check, and a crash or a
// failover cannot leave such a copy behind. If an operator must empty the read model, copying also waits until the
// operator resumes the subscription. That state is stored in the table, so the wait continues even if NATS loses its
// data. A rebuild does not wait for an outbox that NATS has forgotten; see [Log.EndMissedRuns].
//
// # Lost transactions
//
// Copies and places commit together, so a standby or a backup has both or neither. The lost copies are made again with
// the same ids and keys, and the relay treats them like rows whose status was lost. See [Log.Recover].
// Lost positions are not used again; see [Log.SkipLostPositions].
package topiclog

// Package topiclog turns published events into outbox rows, one for each subscriber. The active relay runs a [Log]
// under the fence of its lease.
//
//	Publish ─▶ topic_event ─(number)─▶ position ─(copy)─▶ outbox row for each subscriber ─▶ the relay's usual path
//
// # Numbering
//
// Committed events without a position get the next positions, in the order of seq. Numbering transactions run one at a
// time, so no lower position appears later, and one number describes how far a subscriber is: its place.
//
// # Copying
//
// One statement inserts a consumer's next copies in the order of position, across its types, and moves its places.
// Payloads never leave Postgres. Two loops run that statement, and each subscriber belongs to one of them at a time:
//
//	              it lags, or has no room for a batch
//	live loop   ──────────────────────────────────────▶   backlog loop
//	            ◀──────────────────────────────────────
//	              it has reached the head, and has room
//
// The live loop numbers and copies in one transaction. It touches only the subscribers of the types that it numbered.
// The backlog loop serves the others in turn, and counts their unsettled copies. A subscriber without room holds its
// place, and so the log. While events arrive one at a time, a shorter statement numbers and copies each.
//
// Copies are inserted without looking up their ids and keys. If one is taken, the transaction fails and runs again with
// the lookups.
//
// The places in the table decide what is copied. The state in memory only decides when, and is read again after an
// error.
//
// # Old snapshots
//
// A report or pg_dump keeps Postgres from removing old row versions and index entries. A floor keeps the search for
// unnumbered events short then, and a pacer makes the live loop take fewer, larger steps.
//
// # Registrations
//
// The sync loop polls the index of package subscribers, merges changed registrations into table topic_subscriber, and
// writes back what NATS lacks. It also stores the outbox's report, and purges the log.
//
// # Rebuilds
//
// A higher run resets the subscriber's places at once. Copying then waits until every unsettled copy that is [Superseded]
// is skipped, and only then does the report show the run. A copy's id tells its run, so each session repeats this check,
// and a crash or a failover cannot leave such a copy behind. If an operator must empty the read model, copying also
// waits for the resume. The table has that state, so a lost NATS store does not end it.
//
// # Lost transactions
//
// Copies and places commit together, so a standby or a backup has both or neither. The lost copies are made again with
// the same ids and keys, and the relay treats them like rows whose status was lost. See [Log.Recover].
package topiclog

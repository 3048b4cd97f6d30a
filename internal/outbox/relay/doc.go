// Package relay publishes an outbox's committed rows to JetStream and settles them from the handlers' outcomes.
// outbox.Relay is its public face; the [Host] interface lists everything that the relay needs from package outbox.
//
// # Sessions and loops
//
// A [Relay] runs one session at a time. A session takes the lease, starts its loops, and ends at the first failure. The
// next session rebuilds its state from the table. The loops call one another and share the session, so they are one
// package. Except for read, a loop's name begins the error with which it ends the session.
//
//	read          read.go                  finds the rows to send, and gives them to the publisher
//	lease         session_lease.go         renews the lease
//	listen        session_probe.go         wakes other loops when there is new work, by NOTIFY or by polling
//	lapses        session_waker.go         makes the reader poll after a late renewal, when writers sent no NOTIFY
//	limits        session_payload.go       ends the session when the largest allowed message changes
//	permissions   session.go               ends the session when NATS denies a publish that the relay needs
//	routes        route_watcher.go         tracks the durables, and how many events each may be sent
//	handover      route_handover.go        gives a new owner the events that were settled while their consumer had none
//	fairness      fair_report.go           stores the state of the tenants' queues in NATS
//	settle        settle_loop.go           applies outcomes, marks rows as dispatching, and advances relay_low
//	applied       settle_applied.go        tells package recurrer up to what time all outcomes are applied
//	lines         line_check.go            wakes the aggregates whose held events an operator has freed
//	strays        line_strays.go           wakes the aggregates that have waited for a message without a row
//	reclaim       repair_reclaim.go        finds the rows whose message or outcome NATS has lost
//	commands      repair_commands.go       sends compensation commands again after their bucket was lost
//	stranded      repair_stranded.go       finds the rows that the reader missed after a reset of the sequence
//	memory        repair_recovery.go       stores the WAL position in NATS, so that the next session notices a restore
//	repair        repair_subscriber.go     runs package reopen for a subscriber whose database was restored
//	topics        maintain_topics.go       runs package topiclog, which copies published events for their subscribers
//	taps          maintain_taps.go         runs package tapcopy, which copies rows for taps and the routers of webhooks
//	schedule      maintain_schedule.go     moves due events into the outbox, and runs package recurrer
//	decisions     maintain_decisions.go    finishes operators' decisions that have not reached their rows
//	dead letters  maintain_deadletters.go  removes the dead letters of settled events
//	trim          maintain_trim.go         trims the events stream
//	purge         maintain_purge.go        deletes data that is past its retention
//
// The publisher, in the files publish*.go, sends the reader's rows. It handles acks, atomic batches, retries and
// duplicates. The files line*.go keep the order of each aggregate's events; see package line. The files fair*.go
// serve the tenants of a fair consumer in turn.
//
// Two parts outlive the sessions, and know nothing of the Relay. Type health decides readiness and reports lasting
// failures. Package recurrer makes recurring events, also while NATS is away.
//
// # Finding rows
//
// The relay reads in seq order from a cursor. Transactions do not commit in the order in which they took their seqs, so
// a seq that is missing behind the cursor may still appear. The relay remembers these gaps and checks them at every
// wake-up. A row that takes a new seq at commit leaves a gap too. The relay forgets a gap once every
// transaction that was open when the gap was seen has ended. A transaction that stays open for hours keeps gaps in
// memory, but delays no other event.
//
// During a backlog the relay also reads ahead for each consumer that had no row in the latest batch. So a flood for one
// consumer delays the others by at most one batch.
//
// A row is tracked when its column tracked_status is set, which puts it in a partial index. The relay tracks the rows
// that it leaves behind: rows whose consumer has no durable, rows that stay unsettled for long, and failed rows. Every
// row below the watermark meta.relay_low is settled or tracked, so a new relay starts reading there. A reset of the
// sequence, as by a truncate, breaks that rule: the relay then advances the sequence past all rows, and searches for
// unsettled rows below the watermark.
//
// # Settling rows
//
// Marking a row as dispatching is lazy. The relay marks a row only if it is still unsettled after twice the current
// time to settle: 200 ms to 5 s, and always 5 s under load. So most rows go from pending to dispatched in one update.
// An outcome applies only if its generation and attempt are higher than the row's.
//
// # One relay
//
// The active relay holds the lease in table meta, for 5 s at a time by the database's clock. Each holder has an epoch,
// and every write of a relay checks the epoch first. A relay stops publishing when its lease may have expired by its
// own clock. So a relay that was frozen and resumes does no harm.
//
// # Lost messages
//
// Delivery is guaranteed by the outbox row, not by the stream. If the events stream was recreated, lost its latest
// messages, or no longer holds a message, the relay republishes the unsettled rows. It checks once a minute and at the
// start of each session. A lost connection ends the session, unless package failover finds that the relay has only
// moved within a cluster. If a message was acked a claim timeout ago and no outcome arrived, the relay sends it to its
// owner again. A republished message is flagged and carries the event's attempt and failure counts, so the counts
// continue.
//
// A compensation command is stored in a JetStream bucket, which can be lost after the command's row was dispatched. So
// the row records whether the command has ended. If the bucket is lost first, the relay republishes the row's event.
//
// # Lost commits
//
// A promoted standby or a restored backup may lack the latest commits. The relay notices another server by its
// timeline or, where the WAL functions are refused, by its start time. It then repeats only the work that it cannot
// prove to have survived; see repair_recovery.go and repair_doubt.go.
//
// # Backpressure
//
// Rows wait in the table, not in the stream, if their consumer has no durable, or if its owner has more than MaxLag
// unacked messages or more than its share of a quarter of the stream. The relay reads past these rows and tracks them
// in the background. It trims the stream up to the first message that is still needed or is younger than
// StreamRetention. When the stream is over 80% full, it trims further and republishes the unacked events from their
// rows. Rows also wait in the table for their tenant's turn; see fair.go.
package relay

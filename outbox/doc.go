// Package outbox makes publishing an event part of a Postgres transaction.
//
// An event passed to [Write] is published if, and only if, the transaction commits, and at
// least once. [InTx] opens the transaction itself. A [Relay] publishes committed events
// and settles rows by the outcomes that handlers send back.
//
// # The life of a row
//
//	Write ──▶ pending ──▶ dispatching ──▶ dispatched        (absorbing)
//	             │             │ ▲           ▲
//	             │             ▼ │ retry     │ a later attempt succeeds
//	             └──────────▶ failed ────────┘
//	      can never be         │
//	      published            └─ next_retry_at empty: exhausted
//
// Three kinds of events leave dispatched: that of a compensation command which was lost, one that its owner was given again
// ([Operator.Refill]) and that failed then, and an unowned one when its consumer gets an owner. An operator moves a row, too: replay takes it from failed or skipped back to pending, skip to
// skipped, and the marks to failed or dispatched; see [Operator].
//
// A row is pending until it is known to be published, and dispatching until its owner's
// outcome arrives. Marking is lazy: only a row that is unsettled after twice the time in which events
// are settled now, from 200 ms to 5 s (under load always 5 s), is marked, so most go from pending to dispatched with one update. A retry that
// runs leaves its row failed until it ends. An outcome applies only if its generation and
// attempt are higher than the row's.
//
// # Finding rows
//
// The relay reads by seq, from a cursor on. Transactions commit in another order than they
// drew numbers, so a number that is missing behind the cursor may still come: the relay
// remembers such gaps, looks at them again on every wake-up, and forgets a gap only when
// every transaction that was open when it was seen has ended. A transaction that stays open for
// hours delays that forgetting and nothing else; nothing waits for it.
//
// In a backlog the relay also reads ahead, for each consumer that its latest rows were not of: very many events of one
// consumer delay no other's by more than a batch.
//
// # One relay
//
// One relay of an outbox is active: the holder of the lease in table meta, for 5 s at a time by the database's
// clock. Each holder has an epoch, every write of a relay checks the epoch first, and a relay whose lease may have
// run out, by its own monotonic clock, publishes nothing more. So a relay that was frozen and resumes does no harm.
//
// # Lost messages
//
// The row guarantees delivery. When the events stream was recreated, has lost its latest messages, or no longer holds a message, the
// unsettled rows are published again: at the start of a session, which ends with each loss of the connection, and
// once a minute. A message that was acked a claim timeout ago without an outcome goes to its owner once more. The message
// says that it is a republication, and how often the event has been tried and has failed, so counts go on.
//
// The document of a compensation command that was written here is in a bucket of JetStream, which can be lost after the row was
// dispatched. So the row notes whether the command has ended; if it has not, the relay publishes its event to the bridge again.
//
// Rows wait in the table, not in the stream: those of a consumer without a durable, and those of an owner that has
// more than MaxLag unacked messages, or more than its part of a quarter of the stream. The relay reads past them, and tracks
// them in the background. The relay trims the stream up to the first message that is still needed
// or that is younger than StreamRetention. When the stream is over 80% full, the relay
// trims further and republishes the unacked events from their rows.
//
// # Consumers without an owner
//
// If only taps take a consumer, its rows are dispatched once they are published, with [Row].Unowned set. When an owner appears, the
// relay makes these rows pending again, in their next generation, and publishes them to the owner alone. Newer events of an ordered owner
// wait behind them. The owner skips the messages that were published for the taps.
//
// # Order
//
// Events are published in no particular order, except those of a consumer whose owner is ordered, see
// mesh.Subscription: of each of its aggregates (type and id) the events reach the stream in the order of
// their commits, if the writer serialises the aggregate, as by a lock on its row: then a later
// transaction draws its numbers after the earlier one has committed. One event of such an aggregate, or one atomic batch of them,
// is on its way at a time, and none is overtaken when a publish fails.
//
// # Two outboxes
//
// An outbox is named by an id made at migration, and bound to its database: relays refuse a copy of the database
// ([ErrCopy]) until it has taken the original's place or an id of its own. An event that a publish
// finds to be in the stream already, by message id, is verified against the message: it is this
// very event, or the same action written to another outbox (then the row becomes skipped), or another
// action under the same key (then it is published under key, consumer and type), or an earlier event of
// this outbox whose row is gone (then it is published under an id of its own).
//
// Rows the relay leaves behind are tracked: those whose consumer has no durable yet, those
// long under way, and failed ones. A partial index finds them; everything below meta.relay_low
// is settled or tracked, and that is where a new relay starts to read. When the sequence is reset, as by a truncate, that
// does not hold: the relay then sets the sequence beyond all rows, and searches for unsettled ones below.
//
// # Effects once
//
// An event is delivered at least once. A handler made with [Once] has its effect in Postgres exactly
// once all the same: the effect and a note in the inbox commit together. [Relay] purges rows and
// notes that are old enough, see [RelayConfig].
//
// # Metrics and traces
//
// [Relay.Collector] exports Prometheus metrics of the relay and the table; [Schema.Backlog] reads the table's figures without a
// relay. [Write] makes an OpenTelemetry span by the provider of the context's span, else by the global one; its trace context is
// stored in the row, so that each publish and each attempt of a handler, a replay's too, is a span below it.
//
// # Transaction pools
//
// Writers, handlers made with [Once], reads and an [Operator] work through a proxy that pools transactions,
// such as pgbouncer with pool_mode = transaction. They keep nothing in a session, but the driver does
// by default: with pgx set default_query_exec_mode to exec, cache_describe or simple_protocol. cache_statement,
// the default of pgx, works with pgbouncer from 1.21 on where max_prepared_statements is not 0 (1.24 and later:
// by default); describe_exec does not, its two round trips may meet two sessions. pgx through
// database/sql needs the same setting, lib/pq needs none inside a transaction. Drivers that send extra_float_digits,
// such as lib/pq, need it among pgbouncer's ignore_startup_parameters. A [Relay] works through it too, but hears no
// notifications; [Migrate] takes a session's lock and needs a connection of its own.
package outbox

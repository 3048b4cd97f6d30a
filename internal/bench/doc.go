// Package bench measures a mesh on one machine: Postgres with its commits on disk, NATS as
// a child process over TCP loopback, the relay as `jetmesh serve` in a process of its own,
// and handlers in this process.
//
// What each figure measures, for N events:
//
//	raw_publish_per_s  N messages built in advance, with the headers of an event and
//	                   its message id: from the first asynchronous publish to the last ack.
//	                   As many in flight as a relay has. Median of three rounds, which alternate
//	                   with the compared phases; N is at most 200,000 here.
//	raw_consume_per_s  those messages: from the start of consuming to the last ack at the
//	                   server. Settings and prefetch of the handlers' durable. Median too.
//	insert_per_s       N transactions with one Client.Write each, on 16 connections that
//	                   are already open: from the first begin to the last commit. No relay runs.
//	relay_per_s        a committed backlog of N rows, whose consumer has a durable and no
//	                   handler: from the moment the server stores the first message to the
//	                   moment it stores the last, by the server's clock. The acks are
//	                   confirmed afterwards: the relay marks each acked row.
//	end_to_end_per_s   the same with handlers that do nothing: from the first message
//	                   stored to the commit that settles the last row.
//	latency_*_ms       events at a steady rate: from the return of the commit to the entry
//	                   of the handler, both on this process's monotonic clock. The first
//	                   second does not count. Percentiles are those of all samples.
//	silence_ms         the latency of one event after an idle time, when the relay sleeps
//	                   and the commit wakes it.
//	write_cost_ratio   transactions with a business row and an event, on 16 connections: the
//	                   rate with a plain insert into the outbox over the rate with Write.
//	                   Median of 15 pairs of turns. No relay runs.
//	once_per_s         a backlog of at most 20,000 events, with default settings: from the
//	ordered_per_s      first handler to the last, or for Duration if that is shorter. Each
//	                   transactional handler inserts one row.
//	once_batch_per_s   as end_to_end_per_s, with outbox.HandleBatch in their default settings.
//	                   They insert the same row for each event, with one statement a batch.
//	start_s            from connecting to NATS until 20 new subscriptions all pull messages.
//	takeover*_s        from the signal to a relay that has just drained N events until a
//	                   standby has brought a new event to its handler. The standby has just
//	                   asked for the lease, so it waits a whole interval for its next try.
//	cpu                CPU time of each process from the relay's start to the end of the
//	                   phase's clock, over N. The relay phases end when the last row is marked.
//
// With a RoundTrip, writers, relays and handlers go through delaying proxies in this
// process. The raw loops do not.
//
// No rate includes starting processes or connecting. The two ratios are over
// raw_publish_per_s. max_rss_mb is the largest resident size, in MiB, that any of the
// relay's processes reached.
//
// Before each phase the schema and the streams are recreated; before each measurement on
// rows, the tables are vacuumed and analyzed and a checkpoint is taken.
package bench

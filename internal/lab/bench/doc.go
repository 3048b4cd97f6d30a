// Package bench measures a mesh on one machine: Postgres with its commits on disk, NATS as
// a child process over TCP loopback, the relay as `jetmesh serve` in a process of its own,
// and handlers in this process through mesh.Mesh.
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
//	bare_latency_*_ms  the same by bare loops: one connection listens and reads.
//	silence_ms         the latency of one event after an idle time, when the relay sleeps
//	                   and the commit wakes it.
//	write_cost_ratio   transactions with a business row and an event, on 16 connections: the
//	                   rate with a plain insert into the outbox over the rate with Write.
//	                   Median of 15 pairs of turns. No relay runs.
//	once_per_s         a backlog of at most 20,000 events, with default settings: from the
//	ordered_per_s      first handler to the last, or for Duration if that is shorter. Each
//	                   transactional handler inserts one row.
//	once_batch_per_s   as end_to_end_per_s, with OnceBatch handlers in their default settings.
//	                   They insert the same row for each event, with one statement a batch.
//	start_s            from connecting to NATS until 20 new subscriptions all pull messages.
//	takeover*_s        from the signal to a relay that has just drained N events until a
//	                   standby has brought a new event to its handler. The standby has just
//	                   asked for the lease, so it waits a whole interval for its next try.
//	cpu                CPU time of each process from the relay's start to the end of the
//	                   phase's clock, over N. The relay phases end when the last row is marked.
//	*_of_bare_by_cpu   the bare loops' CPU time over the mesh's, so 1 means equal and less means
//	                   slower. The relay's is that of Postgres, NATS and the relay's process.
//
// With a RoundTrip, writers, relays, handlers and bare loops go through delaying proxies in this
// process. The raw loops do not.
//
// No rate includes starting processes or connecting. The two ratios are over
// raw_publish_per_s. max_rss_mb is the largest resident size, in MiB, that any of the
// relay's processes reached.
//
// Before each phase the schema and the streams are recreated; before each measurement on
// rows, the tables are vacuumed and analyzed and a checkpoint is taken.
//
// Besides [Run], these runs measure one thing each:
//
//   - [RunSteady]: throughput, latency and backlog in each interval of an open-loop load, and the
//     disk space of an event. An interval's latencies are those of the events due in it. Its
//     settled events and final backlog are computed from the rows' timestamps.
//   - [RunPurge]: whether a fixed rate holds while rows, inbox notes and the log are purged. Its
//     backlog includes the events that late writers have yet to commit.
//   - [RunAged]: end_to_end_per_s beside many settled or waiting rows, and in a new outbox.
//   - [RunWriters]: the throughput that writers of single events lose by waking the relay.
//   - [RunCommits]: an application's commits at a fixed offered rate, with and without an event,
//     when each commit is slow.
//   - [RunSnapshot]: the cost of a write, and latency, in each interval while one snapshot stays open.
//   - [RunAlways]: a backlog on a NATS server that flushes before it acks, compared with a bare
//     loop and a plain publisher of atomic batches. It is timed like raw_publish_per_s.
//   - [RunBare]: the backlogs of [Run], compared with loops without guarantees (see [BareRelay]).
//     Both use the same processes, connections, headers, message ids, windows and clocks.
//   - [RunSaga]: sagas of two empty actions, with and without a log, compared with their
//     required commits. It also counts a saga's round trips and commits.
//   - [RunFlows]: a backlog of started flows, from the first request's handler to the last Done,
//     compared with once_per_s. Its cpu is that of one flow, without its Start.
//   - [RunWebhook]: HTTP delivery of a backlog, compared with a loop around Go's client, and nine
//     endpoints while a tenth hangs. The receiver times it from the first request to the last.
//   - [RunSize]: the idle CPU use of many subscriptions, processes and databases, and the time
//     until each subscription has settled an event, after their start and after a NATS restart.
//   - [RunMemory]: the relay's resident size with a backlog, and with one ten times as large.
//   - [RunAdmin]: sequential requests on one connection, over a filled outbox with scattered
//     failures; bulk replays with and without a relay, from the request to the job's end; and
//     end_to_end_per_s with and without an idle admin API.
//   - [RunTopics]: published events, compared with written ones. A backlog's clock runs from the
//     numbering of its first event until its last copy is settled, and its cpu is that of one
//     delivery. Latencies are timed like those of [Run].
package bench

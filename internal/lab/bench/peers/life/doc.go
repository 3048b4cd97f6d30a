// Command life compares jetmesh with River and DBOS. Each event is committed with a business row in its own transaction,
// and handled with a one-row effect exactly once.
//
//	make life                                        # what an event costs at 400 a second; about 5 minutes
//	make life FLAGS='-only topic,topic@40ms,topic3'  # beside the floor, which always runs
//	make life FLAGS='-latency topic=20,river@default=20 -arrivals random'
//	make life FLAGS='-latency saga=10,flow=10,dbos=10'
//	make life FLAGS='-purging topic:4000,river:4000' # once purging has begun; about 4 minutes
//	make life FLAGS='-disk topic:4000,topic:4000+lz4'
//	make life FLAGS='-only topic -profiles /tmp/p'   # then: go tool pprof /tmp/p/topic-*
//	make life FLAGS=-highest                         # the highest rate that holds; about 10 minutes
//
// The contenders:
//
//	floor   the business transactions with no library between them
//	river   a job, completed in the effect's transaction
//	once    Client.Write and Handle
//	batch   Client.Write and HandleBatch
//	topic   Client.Publish and Handle
//	saga    a durable saga of three steps, each through a saga.Participant
//	flow    a flow of three steps
//	dbos    a DBOS workflow of three transactions
//
// In floor3, river3 and topic3, each event has three effects, each in its own transaction. River inserts three jobs
// into one queue with one statement; the topic has three subscribers. A name can have these suffixes, in this order:
//
//	:4000     the payload's size in bytes, 300 by default
//	@40ms     the relay's Gather, or River's FetchCooldown
//	@default  River with its own defaults, in place of the flags -river-*
//	+per-copy each subscriber's copy keeps its payload; otherwise the outbox keeps it once
//	+keys     each published event has an idempotency key with a random UUID
//	+lz4      Postgres compresses with lz4
//	=200      the rate
//
// Each contender gets a new Postgres with synced commits; one with a relay also gets a NATS server in another process.
// jetmesh's handlers share three quarters of their pool, unless -handlers exceeds 16.
// Writers, handlers and the relay run in this process. A warm-up opens the connections and prepares the statements.
// Meanwhile Postgres analyzes the tables. Every second run takes the contenders in reverse order.
//
// The load is an open loop: each event has a time on a schedule, and its latency runs from that time until the commit
// of its last effect has returned. So a writer that falls behind adds to the latency. A workflow is timed until its end
// has committed. With -arrivals random, each run has its own seed, which its contenders share. At the end, the command
// fails unless each business row has each effect exactly once. No constraint hides a second one.
//
// # Cost
//
// CPU time and WAL include the business row, the effect and autovacuum. A library's share is the CPU time of all
// processes less the floor's. The table has the medians of the runs.
//
// Only -purging and -highest include purging. A contender then first runs for longer than its retention of a minute, and
// its runs follow each other on the same servers.
//
// # Disk
//
// With -disk, the database is vacuumed after each second of load, until -events have been handled.
// The figures are the growth of the library's tables with their indexes, less empty pages, and of the files of NATS.
// With -turnovers, the oldest events are deleted as new ones come, and the figures are the tables' size at the end.
//
// # The highest rate
//
// A rate holds if its p99 is under 100 ms. Short trials bisect to within 4 %; a rate fails if two trials fail. A trial
// is too short to meet purging and autovacuum, so the load then goes on until these have begun. From a fifth below the
// rate that failed, long holds bisect again, to within 13 %. A hold ends as soon as too many events are late.
// The result is always a rate that has held; if none does, the command fails.
//
// It needs Linux, for the CPU time of the servers.
package main

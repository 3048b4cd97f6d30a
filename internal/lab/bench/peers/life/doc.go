// Command life compares jetmesh with River over an event's whole life. Each event is committed with a business row in
// its own transaction, handled with a one-row effect exactly once, and purged after a minute, all at the same time.
//
//	make life                                        # what an event costs at 400 a second; about 5 minutes
//	make life FLAGS='-only topic,topic@40ms,topic3'  # beside the floor and River, which always run
//	make life FLAGS='-purging topic:4000,river:4000' # once purging has begun; about 4 minutes
//	make life FLAGS='-disk topic:1400,topic5:4000 -length 3s'
//	make life FLAGS='-latency once=200,river@1ms=200'
//	make life FLAGS='-only topic -profiles /tmp/p'   # then: go tool pprof /tmp/p/topic-*
//	make life FLAGS=-highest                         # the highest rate that holds; about 10 minutes
//
// The contenders:
//
//	floor   the business transactions with no library between them
//	river   a job, completed in the effect's transaction
//	once    outbox.Write and Handle
//	batch   outbox.Write and HandleBatch
//	topic   outbox.Publish and Handle
//
// In floor3, river3 and topic3, each event has three effects, each in its own transaction. River inserts three jobs
// into one queue with one statement; the topic has three subscribers, and that of topic5 five. After : comes the
// payload's size in bytes, 300 by default. After @ comes the relay's Gather, or River's FetchCooldown. After = comes a rate.
//
// Each contender gets a new Postgres with synced commits; jetmesh also gets a NATS server in another process. Writers,
// handlers and the relay run in this process. A warm-up opens the connections and prepares the statements. Meanwhile
// Postgres analyzes the tables. Every second run takes the contenders in reverse order.
//
// The load is an open loop: each event has a time on a fixed schedule, and its latency runs from that time until the
// commit of its last effect has returned. So a writer that falls behind adds to the latency. At the end, the command
// fails unless each business row has each effect exactly once. No constraint hides a second one.
//
// # Cost
//
// A library's share is the CPU time of all processes less the floor's. In each run, it is divided by the share of river,
// or of river3. The table has the medians.
//
// CPU time and WAL include the business row, the effect, purging and autovacuum. With -purging, a contender first
// runs for longer than its retention. Its runs then follow each other on the same servers.
//
// # Disk
//
// With -disk, the database is vacuumed after each second of load, and the run ends before the first purge.
// The figures are the growth of the library's tables with their indexes, and of the files of NATS.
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

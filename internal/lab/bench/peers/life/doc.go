// Command life compares jetmesh with River over an event's whole life. Each event is committed with a business row in
// its own transaction, handled with a one-row effect exactly once, and purged after a minute, all at the same time.
//
//	make life                                  # what an event costs at 400 a second; about 5 minutes
//	make life FLAGS='-rate 800 -only once'     # beside floor and river, which always run
//	make life FLAGS='-runs 1 -length 150s'     # long enough to purge
//	make life FLAGS=-highest                   # the highest rate that holds; about 40 minutes
//
// Each contender gets a new Postgres with synced commits; jetmesh also gets a NATS server in another process. Writers,
// handlers and the relay run in this process. A warm-up opens the connections and prepares the statements. Then
// Postgres analyzes the tables.
//
// The load is an open loop: each event has a time on a fixed schedule, and its latency runs from that time until the
// commit of its effect has returned. So a writer that falls behind adds to the latency. At the end, the command fails
// unless each business row has exactly one effect. No constraint hides a second one.
//
// # Cost
//
// The contender floor runs the two business transactions with no library between them. A library's share is the CPU
// time of all processes less the floor's. It is divided by River's share in each run, and the table has the medians.
//
// CPU time and WAL include the business row, the effect, purging and autovacuum. Disk is the library's tables and
// indexes, and the files of NATS, before the first purge.
//
// # The highest rate
//
// Short trials find the highest rate with a p99 under 100 ms, to within 5 %. A rate fails if two trials fail. Then nine
// tenths of that rate must hold for five minutes, because a trial is too short to meet purging, autovacuum and
// checkpoints. As soon as too many events are late, the five minutes start again a tenth lower.
//
// It needs Linux, for the CPU time of the servers.
package main

// Command life compares jetmesh with River over an event's whole life. Each event is committed with a business row in
// its own transaction, handled with a one-row effect exactly once, and purged after a minute, all at the same time.
//
//	make life
//	make life FLAGS='-rates once=2000 -trial 0 -hold 1m'    # one contender at one rate
//
// Each contender gets a new Postgres with synced commits; jetmesh also gets a NATS server in another process. Writers,
// handlers and the relay run in this process. The load has three steps, on the same tables:
//
//  1. A warm-up opens the connections and prepares the statements. Then Postgres analyzes the tables.
//  2. Short trials find the highest rate with a p99 under 100 ms, to within 5 %. A rate fails if two trials fail.
//  3. Nine tenths of that rate must hold for five minutes, because a trial is too short to meet purging, autovacuum
//     and checkpoints. As soon as too many events are late, the five minutes start again a tenth lower.
//
// The load is an open loop: each event has a time on a fixed schedule, and its latency runs from that time until the
// commit of its effect has returned. So a writer that falls behind adds to the latency. At the end, the command fails
// unless each business row has exactly one effect. No constraint hides a second one.
//
// The costs of an event:
//
//	CPU, WAL   of the last step, with the business row, the effect, purging and autovacuum.
//	disk       the library's tables and indexes, and the files of NATS, shortly before the first purge.
//
// It needs Linux, for the CPU time of the servers.
package main

// Command peers measures jetmesh and its alternatives in one run: Watermill's SQL outbox with its forwarder, River, and a
// LISTEN/NOTIFY loop. It is a separate module, so that jetmesh does not depend on these libraries.
//
//	make peers
//	make peers FLAGS='-only jetmesh,river'
//	go run . -runs 5 -o json    # in this folder: each run, for scripts
//
// Each run has a Postgres whose commits are on disk and a NATS server in this process, with file storage, reached over TCP
// loopback. What each figure measures, for N events of -payload bytes:
//
//	raw publish, per second   from the first asynchronous publish to the last ack; no Postgres.
//	raw consume, per second   those messages: from the start of consuming to the last ack that is sent.
//	each peer, per second     a committed backlog of N: from the peer's start until the last event enters its handler.
//	                          Rows may be settled later. With -subscribers, each has its own copy or job, and an event
//	                          still counts once. CPU time is that of all processes meanwhile.
//	latency                   one transaction per event at a steady rate, once the backlog is gone: from the return of
//	                          the commit until the event is received, both on this process's monotonic clock. The first
//	                          second does not count.
//
// The peers share a pool of 50 connections, and have empty handlers. Slow default polling is set faster.
//
//	raw        the ceiling for anything that ends in JetStream: 4,096 messages in flight, each with a message id.
//	jetmesh    Write, without idempotency keys; the relay's defaults, and a Concurrency of 512.
//	topic      the same with Publish and one subscriber.
//	watermill  its rows have no status, retries or dead letters. A bare JetStream consumer receives the messages,
//	           which flatters Watermill: its own subscriber does more.
//	river      2,000 workers, a fetch cooldown of 2 ms and a poll of 20 ms, as in River's own benchmark. No broker.
//	listen     one listener deletes rows with skip locked. No broker, retries, history or concurrent handlers.
//
// The ratios are over the raw publish of the same run. The command in folder life compares an event's whole life.
package main

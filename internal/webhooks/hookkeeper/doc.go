// Package hookkeeper maintains the routers and queues of webhook endpoints in the background. It creates missing ones,
// refills gaps from the outbox, and cleans up after removed endpoints.
//
// # Lost data
//
// NATS may lose its store, and a power cut sets each stream back by its own amount. So while the queues change, the admin
// servers of each outbox do this every few seconds:
//
//  1. They read how far the routers are, then the gaps, then which queues hold events.
//  2. They replace the outbox's numbered witness in the queues' stream. It says how far the routers were.
//  3. They store a checkpoint in Postgres: the witness's number, and from when each endpoint still waits.
//
// An older or missing witness proves a loss. After a restart of NATS, only the events since the witness are in doubt.
// Either way, each queue gets a gap from there to the present, and an ordinary refill sends it. The refill leaves out
// what the queue or the delivery log has. A lost endpoint gets its gap once package backup has restored it.
//
// A physical clone of the database with an empty NATS looks like a lost store. So endpoints are restored only if the
// checkpoint was made on this run of Postgres, with this store, or in the sight of this process.
package hookkeeper

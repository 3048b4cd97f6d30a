// Package jetmesh delivers events reliably between Go services, on Postgres and NATS JetStream.
//
// A service publishes an event in the transaction that changes its data. After the commit, a relay sends the event to
// NATS. Every subscriber gets it at least once, with retries, and a console shows what is stuck.
//
// The API is in five packages. Most services need only the first two.
//
//   - [jetmesh/mesh] declares topics, and runs handlers with retries, ordering and limits.
//   - [jetmesh/outbox] publishes events in a transaction, and runs handlers that change Postgres once for each event.
//   - [jetmesh/saga] runs business processes whose steps are undone if a later step fails.
//   - [jetmesh/webhook] signs events and sends them to partners, and verifies the webhooks that you receive.
//   - [jetmesh/admin] serves the admin API and the web console.
//
// Package [jetmesh/outbox/service] runs a service's handlers, and the README has a whole program that uses it. The
// command jetmesh runs the relay and the console; `jetmesh dev` starts them with Postgres and NATS on your machine.
//
// This package itself holds only two files that the command embeds.
package jetmesh

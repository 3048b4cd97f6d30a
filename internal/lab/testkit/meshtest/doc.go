// Package meshtest gives tests a whole mesh: a Postgres database with an outbox, a NATS server with the mesh's streams,
// and relays and handlers that stop when the test ends. Start with [New].
package meshtest

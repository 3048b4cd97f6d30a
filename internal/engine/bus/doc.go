// Package bus is a mesh's connection to NATS, on which the layers above it work. A [Bus] follows the server's clock,
// reports permission errors, and notices when the connection is closed. [Unreachable] tells an outage or an election
// from a refusal.
package bus

// Package wire holds the formats that the engine's processes exchange: batches of [Outcome]s from handlers to relays,
// message ids, the parts of subjects and durable names, and the cursors of lists. It does no I/O.
package wire

// Package recovery is the operator's side of repairing a restored database: it tells what is lost, approves the repair,
// and lists the events that have vanished. Package marks describes the protocol.
package recovery

// Package reopen does an outbox's part in the repair of a subscriber whose database was restored. It finds the rows whose
// effects that database may have lost, makes them pending in a new generation, and reports the progress in NATS.
//
// The relay stops sending to an ordered owner first, and sends the reopened rows afterwards. Package marks describes the
// whole protocol.
package reopen

// Package tapcopy gives each tap a copy of its source's outbox rows; see package taps. The active relay runs a [Copier].
//
//	row of the source ─(copy)─▶ row of the tap's consumer ─▶ the relay's usual path
//
// # Passes
//
// The copier reads the source's rows in seq order, whatever their state. So a tap waits neither for the source's owner
// nor for NATS to keep a message. Rows do not commit in seq order, but the relay's reader knows which seqs may still
// appear. A pass looks at the seqs that were in doubt when the previous pass began, and at the newer ones. A copy's id
// comes from its original's, so looking at a row twice does no harm.
//
// Table tap stores each type's place: the seq up to which no row needs another look. A new type starts at 0, so it
// reads all of the source's rows once. Copies and places are in one database, so a restore loses both, and the copies
// are made again with their former ids.
//
// A pass leaves out a row that was skipped before it was sent. The reader asks for that copy if the row is replayed.
//
// The reader wakes the copier for each row of a source. An idle outbox costs no statement.
//
// # Declarations
//
// The copier polls the document of taps in NATS, and adds new types to the table. It writes back those that NATS has
// lost. It forgets a removed tap after it has skipped the tap's unsettled copies. Those of a router are deleted instead.
package tapcopy

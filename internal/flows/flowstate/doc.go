// Package flowstate holds the transitions of a flow. [Start] and [Next] are pure functions: they take a row and a
// message, and return the next row and what to send. Package flowstore commits both in one transaction.
//
//	           reply, awaited event
//	             ┌────────┐
//	             ▼        │       last step, Done
//	Start ─▶  running ────┴───────────────────────────▶ done ─────┐
//	             │ refusal, deadline, operator's undo             │
//	             ▼                first step undone, Undone       ├─▶ purged
//	          undoing ────────────────────────────────▶ undone ───┤
//	             │ undo refused, overdue or too old               │
//	             ▼                operator's resolve              │
//	           dead ──────────────────────────────────▶ resolved ─┘
//
// Every flow that is neither dead nor flagged has exactly one timer: a deadline, its next attempt, or its purge. A timer
// carries a number, so one that fires after it was replaced changes nothing.
//
// A message that the flow's result does not account for, such as a parcel that leaves after the refund, is a [LooseEnd].
// The flow deals with these when it ends, and opens again for one that comes later.
//
// A flow stalls if the process does not know its step or its data, or if a function fails. It keeps what it has
// received, and tries again at its timer. After MaxAttempts it is dead.
//
// A flow stores the names of all its steps when it starts, and each request with its undo when it sends it. So a deploy
// cannot change its order, and undoing needs no definition.
package flowstate

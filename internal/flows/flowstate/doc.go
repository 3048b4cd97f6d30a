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
// Every flow that is neither dead nor flagged has exactly one timer: a deadline, its next attempt, or its purge. Timers
// are numbered, so a timer that fires after it was replaced changes nothing.
//
// A message that the flow's result does not account for is a [LooseEnd], such as "parcel shipped" after the order was
// refunded. The flow deals with its loose ends when it ends. A finished flow reopens if another loose end arrives.
// So every awaited event takes a step, reaches Late or flags the flow. Only the same event again is a duplicate, and only
// a certain refusal for a flow that is undone anyway needs nobody's attention.
//
// A flow stalls if the process does not know its step, cannot read its data, or if a function of the application fails.
// A stalled flow keeps the answers that it has received, and tries again when its timer fires. After MaxAttempts and
// RetryFor it is dead, unless it only waits for the code that knows its data's version.
//
// A flow stores the names of all its steps when it starts, so a deploy cannot change their order. It stores each
// request together with its undo when it sends the request, so undoing needs no definition.
package flowstate

// Package flow runs long-lived sagas, whose steps send messages and wait for replies, with deadlines. For calls within
// one request, see package saga.
//
// A flow is a row in the service's own database. Its requests and replies are events, and its deadlines are scheduled
// events. [New] joins a [Definition] to an outbox client. [Runner.Start] then begins a flow in the caller's transaction,
// and [Runner.Subscription] moves it on. A participant answers with [Handle] and [HandleUndo], or with
// [HandleUndoAlways] if it calls an outside system.
//
//   - A flow starts if, and only if, its transaction commits, and once for each id until it is purged.
//   - Every flow ends as done, undone or dead. Each step and each undo has a deadline.
//   - A refusal undoes the earlier steps in reverse order. A step that timed out is undone too, and its request has no
//     effect if it arrives after the undo.
//   - When a flow has ended, the participants' effects match its result, or it is flagged for an operator.
//   - An awaited event takes a step, reaches [Runner].Late or flags its flow, unless it refuses a flow that is undone.
//   - A flow keeps the steps with which it started, by name.
//
// A dead or flagged flow waits for an operator: see `jetmesh sagas`.
package flow

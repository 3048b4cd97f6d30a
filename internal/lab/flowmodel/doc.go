// Package flowmodel is a seeded state model of flows. Its tests run the product's transitions, flowstate.Start and
// flowstate.Next, in a simulated world, and print the history of the first seed that breaks a rule.
//
// # The world
//
// Each seed makes a definition of one to four steps, and a second version that has removed, added and reordered steps.
// Processes of either version handle the messages. At any moment:
//
//   - A message is delivered, in any order and any number of times. No inbox removes duplicates, and a timer may still
//     fire after it was cancelled.
//   - A request or an undo becomes a dead letter, and is replayed much later.
//   - A participant refuses a request or an undo, or purges its barrier.
//   - An awaited event is published, perhaps again, or skipped and replayed much later. A reply for another flow arrives.
//   - A transaction rolls back, or a function of the definition fails.
//   - An operator retries, undoes, skips, resolves or erases.
//   - Time passes, sometimes more than the barrier's retention.
//
// Then the functions fail either always or never, the flow runs to its end, and every message is delivered once more.
//
// # The rules
//
//   - ends: a flow that is neither dead nor flagged has a timer. It ends as done, undone or dead, and a finished flow is purged.
//   - effects: a done flow has every effect once. An undone flow has none that has an undo, then or later.
//   - order: requests follow the order with which the flow started, and undos the reverse order.
//   - once: Done or Undone commits once, and each answer is applied once.
//   - ignored: only the awaited reply moves the flow. Any other is recorded, and may flag the flow or repeat an undo.
//   - told: an event for a flow that is undone flags it, or reaches Late.
//   - accounted: each event takes a step or reaches Late, once, or else the flow is flagged. So is one that misses a skipped event.
//   - deadline: a timer does nothing before its time, or after it was replaced.
//   - kept: a step never waits for an event that has arrived.
//   - pure: a transition that rolls back leaves no trace.
//
// # Assumptions
//
// Postgres loses no commit, and a row lock serializes a flow's transitions. The participants' barrier is a copy, which a
// test compares with the SQL function. The drill tests the real path.
package flowmodel

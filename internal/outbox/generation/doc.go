// Package generation chooses the generation in which an event is sent again. It does no I/O.
//
// An event's outbox row, its failure record and each of its messages have a generation. The handler's process compares
// the message's with the record's:
//
//   - Lower: the message is obsolete, and is dropped.
//   - Equal: the record applies. If it holds a final result, the process reports that and does not run the handler.
//   - Higher: the handler runs.
//
// The five rules differ in what they may overrule, and in where the new generation is stored:
//
//	rule            after                               skipped event   exhausted event   stored in
//	ForDecision     a replay, skip or mark              overruled       overruled         record and row
//	ForOwnerRefill  a refill of an owner                stays           runs again        the message only
//	ForQueueRefill  a refill of a queue                 stays           stays             the message only
//	ForReopening    a restore of a subscriber's data    stays           stays             row
//	ForRedelivery   a loss in the outbox's database     stays           stays             row
//
// If an event has a record, the handler's process stores a refill's generation there before the run. So a refill that
// deletes a note, and then reads the record, exceeds every run that may have written that note.
//
// The last two rules do send an exhausted event again if the effect of its OnExhausted may be lost.
//
// Changes that look at only the row or only the record, such as a handover, need no rule: they add one.
package generation

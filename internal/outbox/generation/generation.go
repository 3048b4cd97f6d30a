package generation

import (
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/outbox/store"
)

// ForDecision returns the generation of a replay, skip or mark. It exceeds the row's and the record's, because either may
// be ahead, and every earlier message must become obsolete. It refuses nothing: the caller has checked the decision.
func ForDecision(row int, rec *meshtype.Record) int {
	return max(row, rec.Generation) + 1
}

// ForOwnerRefill returns the generation in which an owner gets a handled event again. It exceeds the record's, which would
// otherwise supply the outcome, and the row's, which would otherwise ignore a failure. A refill names a period, not an
// event, so it does not overrule an operator who settled the event.
func ForOwnerRefill(row int, rec *meshtype.Record) (next int, send bool) {
	switch {
	case rec == nil:
		return row + 1, true
	case rec.Closed() && !store.HandlerSucceeded(rec):
		return 0, false
	}
	return max(row, rec.Generation) + 1, true
}

// ForQueueRefill returns the generation in which a webhook queue gets an event again, and whether the record's final result will keep
// the handler from running. The row's generation does not count, because it belongs to the owner. A queue's refill fills
// a gap, so it overrules a success only if the operator has asked to forget what the queue delivered. That includes a success
// which is not recorded yet.
func ForQueueRefill(rec *meshtype.Record, forgetNotes bool) (next int, recorded bool) {
	switch {
	case rec == nil && forgetNotes:
		return 1, false
	case rec == nil:
		return 0, false
	case forgetNotes && (store.HandlerSucceeded(rec) || !rec.Closed() && !rec.Exhausted):
		return rec.Generation + 1, false
	}
	return 0, rec.Closed() || rec.Exhausted
}

// A Lost row is one whose effect a subscriber's restored database may lack, or that an ordered owner must get after those.
type Lost struct {
	Generation    int
	Status        string
	Transactional bool // the inbox drops the event if its effect has survived
	Ordered       bool
	FunctionRan   bool // the event is exhausted, and its OnExhausted has had an effect
}

// ForReopening returns the generation in which a row becomes pending again. An unsettled row still has its message, so
// only an ordered owner needs it again, behind the lost events. Unlike a refill, a repair leaves an exhausted event
// alone, since it had no effect to lose, unless its OnExhausted has run.
func ForReopening(row Lost, rec *meshtype.Record) (next int, reopen bool) {
	needsMessage := row.Status == "dispatched" || row.Ordered
	switch {
	case row.Status == store.StatusPending: // already reopened
		return 0, false
	case row.FunctionRan: // a later generation is an operator's decision
		return row.Generation + 1, rec == nil || rec.Generation <= row.Generation
	case rec == nil || rec.Generation < row.Generation:
		return row.Generation + 1, needsMessage
	case store.HandlerSucceeded(rec): // the row may not show the success yet
		return rec.Generation + 1, row.Transactional || row.Ordered
	case ledger.FunctionRan(rec): // likewise
		return rec.Generation + 1, row.Transactional
	case rec.Closed(), rec.Exhausted:
		return 0, false
	case rec.Generation > row.Generation && rec.Status == meshtype.RecordReplaying: // the replay will send the event
		return 0, false
	}
	return rec.Generation + 1, needsMessage
}

// A Suspect row is an unsettled one that was published before the outbox's database lost transactions.
type Suspect struct {
	Generation  int
	Status      string
	Exhausted   bool
	Succeeded   bool // a success for the row is about to be applied
	SucceededIn int  // generation of that success; above the row's if the database lost a handover
}

// An Action is what the relay does with a [Suspect] row.
type Action int

const (
	Leave        Action = iota
	Redeliver           // in the returned generation
	FollowRecord        // update the row to match the failure record
)

// ForRedelivery decides about a suspect row. Here the row itself may have gone back in time, so a record that is ahead
// wins. It is the only rule that may keep the row's generation: if just a failure's outcome was lost, the handler's
// process reports it again from the record, which costs no attempt.
func ForRedelivery(row Suspect, rec *meshtype.Record) (next int, action Action) {
	switch {
	case rec == nil && row.Exhausted && !row.Succeeded:
		return 0, Leave
	case rec == nil:
		return max(row.Generation, row.SucceededIn) + 1, Redeliver
	case store.HandlerSucceeded(rec): // the relay replays it by [ForDecision] instead, which renews its retries
		return 0, Leave
	case ledger.FunctionRan(rec) && rec.Generation >= row.Generation && (!row.Exhausted || rec.Generation > row.Generation):
		// The row has not seen the run of OnExhausted, so the database may lack its effect.
		return rec.Generation + 1, Redeliver
	case rec.Status == meshtype.RecordStarted, rec.Generation == row.Generation && row.Succeeded:
		// A run has started with an unknown result, or its success may be lost.
		return max(row.Generation, rec.Generation) + 1, Redeliver
	case rec.Generation > row.Generation:
		return 0, FollowRecord
	case row.Status == store.StatusFailed:
		return 0, Leave
	}
	return row.Generation, Redeliver
}

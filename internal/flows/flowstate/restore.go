package flowstate

import (
	"fmt"
	"slices"
	"time"
)

// A restore sets a flow back, but not its participants. The repair sends their answers again, in no reliable order. So a
// success may be out of date: the flow may have undone its step in the time that it has forgotten.
//
// A flow from before a restore therefore only collects its messages, and moves on when a timer fires. The relay holds timers
// until the repair has ended, and by then the flow has also got the answers to its undos. An answer to a request that the
// flow has not sent again yet is an early answer. It waits among the loose ends, under the request's key.

// earlyAnswer returns the loose end for a message whose key no step has.
func (t *transition) earlyAnswer() LooseEnd {
	l := LooseEnd{Key: clean(t.m.Key)}
	l.Mismatch = "a participant has carried out request " + l.Key + ", of which the flow has no record"
	if t.m.Restored && t.State != Resolved && !t.Erased { // no erasure would find a payload in the placeholder of [Lost]
		l.Answer = *t.answer()
	}
	return l
}

// noteEarlyUndo records that the flow had undone a request before the restore. That replaces the request's success.
func (t *transition) noteEarlyUndo() {
	key := clean(t.m.Key)
	t.LooseEnds = slices.DeleteFunc(t.LooseEnds, func(l LooseEnd) bool { return l.Key == key })
	text := fmt.Sprintf("request %s for %s had an undo before a restore, which has lost the record of both", key, clean(t.m.AggregateID))
	if t.IsLost() {
		text += notOfNewerFlow
	}
	t.reportLooseEnd(LooseEnd{Key: key, Answer: Answer{Type: TypeUndone}, Mismatch: text})
}

// keepEarlyUndo lets an undone flow remember a request that it had undone before the restore. The request's success may
// still arrive, and is out of date.
func (t *transition) keepEarlyUndo(key string) {
	if !slices.Contains(t.Seen, key) {
		t.Seen = append(t.Seen, key)
	}
}

// handleForgottenUndo handles the report that the flow had sent an undo before a restore. The undo may not have run, so the
// report confirms nothing.
func (t *transition) handleForgottenUndo() {
	switch s := t.stepOfMessage(); {
	case s == nil:
		t.noteEarlyUndo()
	case t.reliesOn(s):
		t.handleWithdrawal(s)
	}
}

// wasSent reports whether a participant has answered a request that no step has sent yet.
func (t *transition) wasSent(key string) bool {
	return slices.ContainsFunc(t.LooseEnds, func(l LooseEnd) bool { return l.Key == key })
}

// takeEarlyAnswer removes and returns the early answer for a key, or returns nil.
func (t *transition) takeEarlyAnswer(key string) *Answer {
	i := slices.IndexFunc(t.LooseEnds, func(l LooseEnd) bool { return l.Key == key && l.Answer.Type != "" })
	if i < 0 || key == "" {
		return nil
	}
	answer := t.LooseEnds[i].Answer
	t.LooseEnds = slices.Delete(t.LooseEnds, i, i+1)
	return &answer
}

// resumeStep continues a step that had begun before the restore, and reports whether the flow can move on at once.
func (t *transition) resumeStep(s *Step, early *Answer) (goOn bool) {
	if early.Type == TypeUndone && !t.pastNoReturn() {
		s.Status = StepWaiting
		t.handleWithdrawal(s)
		return false
	}
	t.ask(s) // the participant may have lost its work too
	if early.Type != TypeReplied {
		return false
	}
	s.Status = StepAnswered
	s.Answer = early
	t.log(Entry{Kind: EntryReplied, Step: s.Name, EventID: early.ID})
	return true
}

// IsLost reports whether the flow is a placeholder that [Lost] has made.
func (f *Flow) IsLost() bool { return f.AggregateID == f.ID && len(f.Steps) == 0 }

// notOfNewerFlow ends a placeholder's text, since the application may give the lost flow's id to another order.
const notOfNewerFlow = "; a newer flow with that id has not sent this request"

// restartWithin is how long after a repair a lost flow may still start again, as from the Done of a flow that has waited.
const restartWithin = 15 * time.Second

// awaitsRestart reports whether the flow is a placeholder whose flag waits, because the repair may start its flow again.
func (f *Flow) awaitsRestart() bool { return f.IsLost() && len(f.LooseEnds) > 0 && f.Problem == "" }

// handleRestartTimer flags a placeholder at its second timer. The first is due at once, and so fires when the repair ends.
func (t *transition) handleRestartTimer() {
	if t.DueAt.Equal(t.Since) {
		t.wait(restartWithin)
		return
	}
	t.schedulePurgeOrFlag()
}

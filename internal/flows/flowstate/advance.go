package flowstate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/clockskew"
)

// advance moves the flow on until it waits, stalls or ends.
func (t *transition) advance() {
	for {
		switch i := t.Current(); {
		case t.m.Failure != "":
			t.stall(CodeFailed, t.m.Failure)
		case i >= 0 && t.Cause != nil:
			t.askUndo(&t.Steps[i])
		case i < 0 && t.requeueUndos():
			continue
		case t.def == nil, i < 0 && t.starting:
			// The next move needs the definition, or a call of Done or Undone. Only the flow's handler can do either,
			// so leave the move to a timer that fires at once.
			t.Since = t.m.Now
			t.setTimer(0)
		case !t.readData():
		case i < 0:
			t.end()
		case t.runStep(i):
			continue
		}
		return
	}
}

// runStep begins a step or applies its answer, and reports whether the flow can move on at once.
func (t *transition) runStep(i int) (goOn bool) {
	s := &t.Steps[i]
	if s.Kind == KindNoReturn {
		s.Status = StepDone
		t.log(Entry{Kind: EntryNoReturn, Step: s.Name})
		return true
	}
	def, lacks := t.definitionOf(s)
	if lacks != "" {
		t.stall(UnknownStep, fmt.Sprintf("definition %s lacks %s: run a process that has it, or undo the flow", t.Definition, lacks))
		return false
	}
	needed, err := true, error(nil)
	if def.If != nil && s.Status == StepPending {
		needed, err = def.If(t.Data)
	}
	if err == nil && needed {
		err = t.setAsideIfTooLate(s, def)
	}
	switch {
	case err != nil:
	case !needed:
		t.skipUnneeded(i)
		return true
	case s.Answer != nil:
		goOn, err = t.apply(s, def)
	default:
		goOn, err = t.beginStep(i, def)
	}
	if err != nil {
		t.stall(CodeFailed, fmt.Sprintf("step %s: %v", s.Name, err))
	}
	return goOn
}

// setAsideIfTooLate makes a loose end of an event that came before its step began, but after the step's deadline.
func (t *transition) setAsideIfTooLate(s *Step, def *StepDefinition) error {
	if s.Answer == nil || s.Status != StepPending || def.Until == nil || t.pastNoReturn() {
		return nil
	}
	until, err := def.Until(t.Data)
	if err == nil && !until.IsZero() && s.EventAt.Sub(until) > clockskew.Processes {
		t.addLooseEnd(LooseEnd{Step: s.Name, Answer: *s.removeAnswer()})
	}
	return err
}

func (s *Step) answerType() string { return cmp.Or(s.Answer.Type, s.Awaits, TypeReplied) }

// skipUnneeded marks a step as done because its If function returned false.
func (t *transition) skipUnneeded(i int) {
	t.passEventOn(i)
	s := &t.Steps[i]
	s.Status = StepDone
	s.NotNeeded = true
	t.log(Entry{Kind: EntryNotNeeded, Step: s.Name})
}

func (t *transition) apply(s *Step, def *StepDefinition) (goOn bool, err error) {
	apply, refuses, reason := def.Apply, false, ""
	if e := def.event(s.answerType()); e != nil {
		apply = e.Apply
		if e.Refuses != nil {
			refuses, reason, err = e.Refuses(t.Data, *s.Answer)
		}
	}
	data := t.Data
	if err == nil && apply != nil {
		answer := *s.Answer
		answer.Inspect = t.def.Inspect
		data, err = apply(data, answer)
	}
	if err != nil {
		return false, err
	}
	t.Data = data
	s.Status = StepDone
	event := s.removeAnswer()
	if def.UndoInLate && !t.pastNoReturn() {
		s.Taken = event
	}
	if refuses && t.pastNoReturn() {
		t.keepRefusedEvent(s, def, *event)
	}
	t.Attempts = 0
	if apply != nil {
		t.noteBlank()
	}
	switch {
	case !refuses:
		t.dropExpectedEvents()
	case t.pastNoReturn() && t.takeSpareEvent(s): // it would have revived the flow, had it come after the refusal
		t.log(Entry{Kind: EntryRefused, Step: s.Name, Text: reason})
	default:
		t.refuse(s, reason, "")
		return false, nil
	}
	return true, nil
}

func (t *transition) beginStep(i int, def *StepDefinition) (goOn bool, err error) {
	s := &t.Steps[i]
	if s.Until, err = t.until(def); err != nil {
		return false, err
	}
	s.StartedAt = t.m.Now
	s.Within = def.Within
	overdue := !s.Until.IsZero() && !s.Until.After(t.m.Now)
	// If the deadline has already passed, do not send the request: it would be undone at once.
	if s.asks() && overdue && !t.pastNoReturn() && !t.wasSent(t.key(i)) {
		t.timeOut(s)
		return false, nil
	}
	if s.asks() {
		if s.Request, err = def.Request(t.Data); err != nil {
			return false, err
		}
		s.Key = t.key(i)
		s.To = def.To
		s.Undo = def.Undo
	}
	t.noteDigests(i)
	if early := t.takeEarlyAnswer(s.Key); early != nil {
		return t.resumeStep(s, early), nil
	}
	t.ask(s)
	if overdue { // only a retry gets Within after Until
		t.DueAt = t.m.Now
	}
	return false, nil
}

// until returns the deadline that a step takes from the flow's data, or the zero time.
func (t *transition) until(def *StepDefinition) (time.Time, error) {
	if def.Until == nil {
		return time.Time{}, nil
	}
	until, err := def.Until(t.Data)
	switch {
	case err != nil, until.IsZero():
		return time.Time{}, err
	case until.After(t.m.Now.AddDate(10, 0, 0)):
		return time.Time{}, errors.New("the function of Until must return a time within 10 years")
	}
	return slices.MaxFunc([]time.Time{until, time.Unix(0, 0)}, time.Time.Compare).UTC(), nil // JSON cannot hold every early time
}

// ask puts a step into the waiting status and sets its deadline. If the step has a request, ask also sends it.
func (t *transition) ask(s *Step) {
	kind, within := EntryAwaiting, s.Within
	switch {
	case s.Kind == KindSleep: // a retry does not move the end of the sleep
		kind = EntrySleeping
		within = max(cmp.Or(s.Until, s.StartedAt.Add(s.Within)).Sub(t.m.Now), 0)
	case !s.Until.Before(t.m.Now):
		within = s.Until.Sub(t.m.Now)
	}
	if s.asks() {
		kind = EntryAsked
		t.sendFor(s, false)
	}
	s.Status = StepWaiting
	t.log(Entry{Kind: kind, Step: s.Name})
	t.wait(within)
}

func (t *transition) sendFor(s *Step, undo bool) {
	to := s.To
	if undo {
		to = s.Undo.To
	}
	if !t.m.Resent {
		t.send = append(t.send, Send{To: to, Key: s.Key, Undo: undo, Payload: s.Request, Expires: s.StartedAt.Add(t.BarrierRetention)})
	}
}

func (t *transition) timeOut(s *Step) {
	reason := fmt.Sprintf("no answer within %s", s.Within)
	if !s.Until.IsZero() {
		reason = "no answer by " + s.Until.Format(time.RFC3339)
	}
	t.log(Entry{Kind: EntryTimedOut, Step: s.Name})
	if t.pastNoReturn() { // the step keeps waiting, so that a late answer can revive the flow
		t.die(PastNoReturn, fmt.Sprintf("step %s got %s, and the flow is past its point of no return", s.Name, reason))
		return
	}
	s.Status = StepUnknown
	t.flagMissedEvent(s)
	t.beginUndo(EntryTimedOut, s.Name, reason)
}

func (t *transition) refuse(s *Step, reason, eventID string) {
	s.Status = StepRefused
	t.log(Entry{Kind: EntryRefused, Step: s.Name, Text: reason, EventID: eventID})
	if t.pastNoReturn() {
		t.die(PastNoReturn, fmt.Sprintf("step %s was refused after the point of no return: %s", s.Name, reason))
		return
	}
	t.beginUndo(EntryRefused, s.Name, reason)
}

// beginUndo begins to undo the flow.
func (t *transition) beginUndo(kind, step, reason string) {
	t.State = Undoing
	t.Cause = &Cause{Kind: kind, Step: step, Reason: clean(reason)}
	t.Problem = ""
	t.Error = ""
	t.Attempts = 0
	for i := range t.Steps {
		s := &t.Steps[i]
		if s.Status == StepWaiting {
			s.Status = StepUnknown
		}
		if s.Awaits != "" && s.Answer != nil { // the event arrived early, and the flow will now never reach its step
			// It is stored already, so no limit applies. Cancel has no definition, and could not tell which one would.
			t.LooseEnds = append(t.LooseEnds, LooseEnd{Step: s.Name, Answer: *s.removeAnswer()})
		}
	}
	t.advance()
}

func (t *transition) askUndo(s *Step) {
	if t.dieIfTooOld(s) {
		return
	}
	s.Status = StepUndoing
	t.sendFor(s, true)
	t.log(Entry{Kind: EntryUndoAsked, Step: s.Name})
	t.wait(s.Undo.Within)
}

func (t *transition) tooOld(s *Step) bool { return t.m.Now.Sub(s.StartedAt) >= t.BarrierRetention }

func (t *transition) dieIfTooOld(s *Step) bool {
	if t.tooOld(s) {
		t.die(UndoTooOld, fmt.Sprintf("step %s is older than the barrier's retention of %s, so consumer %s may have forgotten it: undo it by hand",
			s.Name, t.BarrierRetention, s.To.Consumer))
	}
	return t.tooOld(s)
}

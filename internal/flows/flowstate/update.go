package flowstate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// ErrTooLate means that a flow can no longer take an update.
var ErrTooLate = errors.New("flow: too late")

// Update changes the data of a running flow, and lets the deadline of its waiting step follow. It sends nothing, so a
// request that is under way keeps its payload.
func Update(def *Definition, f Flow, now time.Time, change func(json.RawMessage) (json.RawMessage, error)) (_ Result, err error) {
	if state := cmp.Or(f.Ended, f.State); state != Running {
		return Result{}, fmt.Errorf("%w: the flow is %s", ErrTooLate, state)
	}
	t := newTransition(def, f, Message{Now: now})
	if err := def.ReadData(&t.Flow); err != nil {
		return Result{}, err
	}
	recognized := t.recognizedSteps()
	if t.Data, err = change(t.Data); err != nil {
		return Result{}, err
	}
	t.Updated = true
	t.noteBlank()
	for s, def := range recognized {
		s.Digest = def.digest(t.Data)
	}
	entry := Entry{Kind: EntryUpdated, Step: t.Step()}
	if i := t.Current(); i >= 0 {
		if err := t.followUntil(&t.Steps[i]); err != nil {
			return Result{}, err
		}
	}
	if t.Timer != f.Timer {
		entry.Text = "its wait now ends at " + t.DueAt.UTC().Format(time.RFC3339)
	}
	t.log(entry)
	return t.result(), nil
}

// followUntil moves the timer of a waiting step if the data now gives it another deadline.
func (t *transition) followUntil(s *Step) error {
	if s.Status != StepWaiting {
		return nil
	}
	def, lacks := t.definitionOf(s)
	if lacks != "" {
		return fmt.Errorf("the definition lacks %s, so its deadline is unknown", lacks)
	}
	if def.Until == nil {
		return nil
	}
	until, err := t.until(def)
	if err != nil || until.Equal(s.Until) {
		return err
	}
	deadline := cmp.Or(until, s.StartedAt.Add(s.Within))
	// A flow that already waits for too long has had a warning, and loses nothing by the move.
	if step := t.TooOldToUndo(deadline); step != "" && t.TooOldToUndo(t.DueAt) == "" {
		return fmt.Errorf("%w: at the new deadline, step %s would be older than its BarrierRetention of %s, and could not be undone: raise that for new flows",
			ErrTooLate, step, t.BarrierRetention)
	}
	s.Until = until
	t.setTimer(max(deadline.Sub(t.m.Now), 0))
	return nil
}

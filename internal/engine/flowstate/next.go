package flowstate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/clip"
)

const (
	maxText    = 1000
	maxHistory = 500
	maxIgnored = 50 // entries of messages that changed nothing
	maxPause   = 5 * time.Minute
)

// Start begins a flow, of which the caller has set ID, AggregateID, TraceID and Data. It fails if the first request
// cannot be made.
func Start(def *Definition, f Flow, now time.Time) (Result, error) {
	f.Definition, f.AggregateType, f.State, f.StartedAt, f.Version = def.Name, def.AggregateType, Running, now, 1
	f.Retention, f.BarrierRetention = def.Retention, def.BarrierRetention
	for _, s := range def.Steps {
		f.Steps = append(f.Steps, Step{Name: s.Name, Awaits: s.Awaits, Status: StepPending})
	}
	t := transition{Flow: f, def: def, m: Message{Now: now}}
	t.log(Entry{Kind: EntryStarted})
	if t.advance(); t.Problem != "" {
		return Result{}, errors.New(t.Error)
	}
	return t.result(), nil
}

// Next applies a message to a flow, and does not modify its arguments. def is nil for an operator's process, which then
// leaves to a timer whatever needs the definition. An action that the flow does not allow changes nothing.
func Next(def *Definition, f Flow, m Message) Result {
	switch {
	case m.Type == TypeTimer && (m.Timer != f.Timer || f.State == Dead), m.Action != "" && f.Allows(m.Action) != nil:
		return Result{Flow: f}
	case m.Type == TypeTimer && f.State.Finished():
		return Result{Flow: f, Purge: true}
	}
	t := transition{Flow: f, def: def, m: m}
	t.Steps, t.History, t.Version = slices.Clone(f.Steps), slices.Clone(f.History), f.Version+1
	switch m.Type {
	case "":
		t.act()
	case TypeTimer:
		t.timer()
	case TypeReplied, TypeRefused:
		t.reply()
	case TypeUndone, TypeUndoRefused:
		t.undoReply()
	default:
		t.event()
	}
	return t.result()
}

// A transition is the work of one call of Start or Next.
type transition struct {
	Flow
	def  *Definition
	m    Message
	call State
	send *Send
}

func (t *transition) result() Result {
	return Result{Flow: t.Flow, Changed: true, Call: t.call, Send: t.send}
}

func (t *transition) timer() {
	i := t.Current()
	switch {
	case i >= 0 && t.Steps[i].Status == StepWaiting:
		t.Steps[i].Status = StepUnknown
		t.log(Entry{Kind: EntryTimedOut, Step: t.Steps[i].Name})
		t.turnBack(EntryTimedOut, t.Steps[i].Name, fmt.Sprintf("no answer within %s", t.Steps[i].Within))
	case i >= 0 && t.Steps[i].Status == StepUndoing:
		s := t.Steps[i]
		t.die(UndoTimedOut, fmt.Sprintf("consumer %s did not answer %s within %s", s.Undo.To.Consumer, s.Undo.To.Type, s.Undo.Within))
	default:
		t.advance()
	}
}

// asked returns the step whose key the message has. Otherwise it records the message as foreign.
func (t *transition) asked() *Step {
	for i := range t.Steps {
		if s := &t.Steps[i]; s.Key != "" && s.Key == t.m.Key {
			return s
		}
	}
	t.ignore(EntryForeign, "")
	return nil
}

func (t *transition) reply() {
	switch s := t.asked(); {
	case s == nil:
	case s.Status != StepWaiting || t.State != Running:
		t.ignore(lateUnless(s.Status == StepAnswered || s.Status == StepDone || s.Status == StepRefused), s.Name)
	case t.m.Type == TypeRefused:
		s.Status = StepRefused
		t.log(Entry{Kind: EntryRefused, Step: s.Name, Text: t.m.Reason, EventID: t.m.EventID})
		t.turnBack(EntryRefused, s.Name, t.m.Reason)
	default:
		s.Status, s.Answer = StepAnswered, new(t.m.Answer)
		t.log(Entry{Kind: EntryReplied, Step: s.Name, EventID: t.m.EventID})
		t.advance()
	}
}

func (t *transition) undoReply() {
	switch s := t.asked(); {
	case s == nil:
	case s.Status != StepUndoing || t.State != Undoing:
		t.ignore(lateUnless(s.Status == StepUndone), s.Name)
	case t.m.Type == TypeUndoRefused:
		t.die(UndoRefused, fmt.Sprintf("consumer %s refused %s: %s", s.Undo.To.Consumer, s.Undo.To.Type, t.m.Reason))
	case t.dieIfTooOld(s): // the participant may have taken it for the undo of a request that never came
	default:
		s.Status = StepUndone
		t.log(Entry{Kind: EntryUndoDone, Step: s.Name, EventID: t.m.EventID})
		t.advance()
	}
}

// event gives an awaited event to the first step that still needs one of its type.
func (t *transition) event() {
	kind, step := EntryForeign, ""
	for i := range t.Steps {
		s := &t.Steps[i]
		if s.Awaits != t.m.Type {
			continue
		}
		has := s.Answer != nil || s.Status == StepAnswered || s.Status == StepDone
		if has || t.Cause != nil || t.Erased || t.State.Finished() {
			kind, step = lateUnless(has), s.Name
			continue
		}
		s.Answer = new(t.m.Answer)
		if s.Status == StepPending {
			t.log(Entry{Kind: EntryKept, Step: s.Name, EventID: t.m.EventID})
			return
		}
		s.Status = StepAnswered
		t.log(Entry{Kind: EntryArrived, Step: s.Name, EventID: t.m.EventID})
		t.advance()
		return
	}
	t.ignore(kind, step)
}

func lateUnless(duplicate bool) string {
	if duplicate {
		return EntryDuplicate
	}
	return EntryLate
}

func (t *transition) turnBack(kind, step, reason string) {
	t.State, t.Cause = Undoing, &Cause{Kind: kind, Step: step, Reason: clean(reason)}
	t.advance()
}

// advance moves the flow on until it waits, stalls or ends.
func (t *transition) advance() {
	for {
		i := t.Current()
		switch {
		case t.m.Failure != "":
			t.stall(CodeFailed, t.m.Failure)
		case i >= 0 && t.Cause != nil:
			t.askUndo(&t.Steps[i])
		case t.def == nil:
			t.setTimer(0)
		case i >= 0:
			if t.runStep(i) {
				continue
			}
		case t.Cause != nil:
			t.call = Undone
			t.finish(Undone)
		default:
			t.call = Done
			t.finish(Done)
		}
		return
	}
}

// runStep begins a step or applies its answer, and reports whether the step is done.
func (t *transition) runStep(i int) (done bool) {
	s := &t.Steps[i]
	def := t.def.find(s)
	if def == nil {
		t.stall(UnknownStep, fmt.Sprintf("definition %s has no step %s: run a process that has it, or undo the flow", t.Definition, s.Name))
		return false
	}
	var err error
	switch {
	case s.Answer != nil:
		data := t.Data
		if def.Apply != nil {
			data, err = def.Apply(data, *s.Answer)
		}
		if err == nil {
			t.Data, s.Status, s.Answer, t.Attempts = data, StepDone, nil, 0
			return true
		}
	case s.Awaits == "":
		if s.Request, err = def.Request(t.Data); err == nil {
			s.Key, s.To, s.Undo = t.key(i), def.To, def.Undo
		}
	}
	if err != nil {
		t.stall(CodeFailed, fmt.Sprintf("step %s: %v", s.Name, err))
		return false
	}
	s.StartedAt, s.Within = t.m.Now, def.Within
	t.ask(s)
	return false
}

func (t *transition) ask(s *Step) {
	s.Status = StepWaiting
	kind := EntryAwaiting
	if s.Awaits == "" {
		kind, t.send = EntryAsked, &Send{To: s.To, Key: s.Key, Payload: s.Request, Expires: s.StartedAt.Add(t.BarrierRetention)}
	}
	t.log(Entry{Kind: kind, Step: s.Name})
	t.wait(s.Within)
}

func (t *transition) askUndo(s *Step) {
	if t.dieIfTooOld(s) {
		return
	}
	s.Status, t.send = StepUndoing, &Send{To: s.Undo.To, Key: s.Key, Undo: true, Payload: s.Request, Expires: s.StartedAt.Add(t.BarrierRetention)}
	t.log(Entry{Kind: EntryUndoAsked, Step: s.Name})
	t.wait(s.Undo.Within)
}

func (t *transition) dieIfTooOld(s *Step) bool {
	tooOld := t.m.Now.Sub(s.StartedAt) >= t.BarrierRetention
	if tooOld {
		t.die(UndoTooOld, fmt.Sprintf("step %s is older than the barrier's retention of %s, so consumer %s may have forgotten it: undo it by hand",
			s.Name, t.BarrierRetention, s.To.Consumer))
	}
	return tooOld
}

func (t *transition) wait(d time.Duration) {
	t.Problem, t.Error, t.Attempts, t.Since = "", "", 0, t.m.Now
	t.setTimer(d)
}

func (t *transition) finish(s State) {
	t.State = s
	t.log(Entry{Kind: string(s)})
	t.wait(t.Retention)
}

// stall schedules another attempt after 1 s, 2 s, 4 s and so on, or gives up.
func (t *transition) stall(problem, text string) {
	if t.Attempts++; t.Attempts >= t.def.MaxAttempts {
		t.die(problem, text)
		return
	}
	if t.Attempts == 1 {
		t.log(Entry{Kind: EntryStalled, Step: t.Step(), Text: text})
	}
	t.Problem, t.Error = problem, clean(text)
	t.setTimer(min(time.Second<<min(t.Attempts-1, 10), maxPause))
}

func (t *transition) die(problem, text string) {
	t.State, t.Problem, t.Error, t.Since = Dead, problem, clean(text), t.m.Now
	t.Timer, t.DueAt = t.Timer+1, time.Time{}
	t.log(Entry{Kind: string(Dead), Step: t.Step(), Text: text})
}

func (t *transition) setTimer(d time.Duration) { t.Timer, t.DueAt = t.Timer+1, t.m.Now.Add(d) }

// ignore records a message that changes nothing. It keeps none of the sender's text, which could follow an erasure.
func (t *transition) ignore(kind, step string) {
	ignored := 0
	for _, e := range t.History {
		if e.Kind == EntryDuplicate || e.Kind == EntryLate || e.Kind == EntryForeign {
			ignored++
		}
	}
	if ignored >= maxIgnored {
		t.Omitted++
		return
	}
	t.log(Entry{Kind: kind, Step: step, Text: t.m.Type, EventID: t.m.EventID})
}

func (t *transition) log(e Entry) {
	if len(t.History) >= maxHistory {
		t.History, t.Omitted = slices.Delete(t.History, 1, 2), t.Omitted+1
	}
	e.At, e.Text = t.m.Now, clean(e.Text)
	t.History = append(t.History, e)
}

// clean shortens a text, and removes what Postgres cannot store.
func clean(text string) string {
	return clip.Text(strings.ReplaceAll(text, "\x00", ""), maxText)
}

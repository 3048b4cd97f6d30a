package flowstate

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/text/clip"
	"jetmesh/internal/text/errortext"
)

const (
	maxText    = 1000
	maxHistory = 500
	maxIgnored = 50 // the maximum number of history entries for ignored messages
	maxPause   = 5 * time.Minute
)

// Start begins a flow. The caller must set ID, AggregateID, TraceID, BeganAt and Data in f, and may pass on the
// LooseEnds of a placeholder. Start fails if the first step cannot begin.
func Start(def *Definition, f Flow, now time.Time) (Result, error) {
	f.Definition = def.Name
	f.AggregateType = def.AggregateType
	f.State = Running
	f.StartedAt = now
	f.Version = 1
	f.DataVersion = def.DataVersion
	f.GuardsNames = true
	f.LooseEnds = slices.Clone(f.LooseEnds)
	f.Retention, f.BarrierRetention = def.Retention, def.BarrierRetention
	for i := range def.Steps {
		f.Steps = append(f.Steps, def.Steps[i].stored())
	}
	t := transition{Flow: f, def: def, m: Message{Now: now}, starting: true, read: true}
	t.noteBlank()
	t.log(Entry{Kind: EntryStarted})
	t.advance()
	if t.Problem != "" {
		return Result{}, errors.New(t.Error)
	}
	return t.result(), nil
}

// Next applies a message to a flow, and does not modify its arguments. An action that the flow does not allow changes
// nothing. def is nil if the caller has no definition, as in an admin server. Next then sets a timer, so that the
// flow's handler does any work that needs the definition.
func Next(def *Definition, f Flow, m Message) Result {
	switch {
	case m.Type == TypeTimer && (m.Timer != f.Timer || f.DueAt.IsZero()), m.Action != "" && f.Allows(m.Action) != nil:
		return Result{Flow: f}
	case m.Type == TypeTimer && f.State.Finished() && !m.Expected && !f.awaitsRestart() && !def.keepsLonger(&f, m.Now):
		return Result{Flow: f, Purge: true}
	}
	t := newTransition(def, f, m)
	t.handle()
	if t.dropReceivedSkips() && t.State.Finished() {
		t.schedulePurgeOrFlag()
	}
	return t.result()
}

// keepsLonger reports whether a deploy has raised Retention, so that a finished flow is not due for its purge. d may be nil.
func (d *Definition) keepsLonger(f *Flow, now time.Time) bool {
	return d != nil && d.Retention > f.Retention && f.Since.Add(d.Retention).After(now)
}

func (t *transition) handle() {
	if t.m.Skipped {
		t.handleSkipped()
		return
	}
	if t.m.ForgottenUndo {
		t.handleForgottenUndo()
		return
	}
	switch t.m.Type {
	case "":
		t.handleAction()
	case TypeTimer:
		t.handleTimer()
	case TypeReplied:
		t.handleReply()
	case TypeRefused:
		t.handleRefusal()
	case TypeUndone, TypeUndoRefused:
		t.handleUndoReply()
	default:
		t.handleEvent()
	}
}

// A transition holds the state of one call of Start or Next.
type transition struct {
	Flow
	def      *Definition
	m        Message
	starting bool
	read     bool // Data is known to fit the definition's type
	stalled  bool
	call     State
	late     []LooseEnd
	send     []Send
}

func newTransition(def *Definition, f Flow, m Message) *transition {
	f.Steps = slices.Clone(f.Steps)
	f.History = slices.Clone(f.History)
	f.LooseEnds = slices.Clone(f.LooseEnds)
	f.Version++
	return &transition{Flow: f, def: def, m: m}
}

func (t *transition) result() Result {
	if t.Attempts == 0 {
		t.FailingSince = time.Time{}
	}
	return Result{Flow: t.Flow, Changed: true, Stalled: t.stalled, Call: t.call, Late: t.late, Send: t.send}
}

func (t *transition) handleTimer() {
	switch i := t.Current(); {
	case t.m.Expected: // those events are older than the timer, so let them go first
		t.setTimer(time.Second)
	case t.awaitsRestart():
		t.handleRestartTimer()
	case t.State.Finished(): // see keepsLonger
		t.Retention = t.def.Retention
		t.setTimer(t.Since.Add(t.Retention).Sub(t.m.Now))
	case i >= 0 && t.Steps[i].Status == StepWaiting && t.Steps[i].Kind == KindSleep:
		t.Steps[i].Status = StepDone
		t.advance()
	case i >= 0 && t.Steps[i].Status == StepWaiting:
		t.timeOut(&t.Steps[i])
	case i >= 0 && t.Steps[i].Status == StepUndoing:
		s := t.Steps[i]
		t.die(UndoTimedOut, fmt.Sprintf("consumer %s did not answer %s within %s", s.Undo.To.Consumer, s.Undo.To.Type, s.Undo.Within))
	default:
		t.advance()
	}
}

func (t *transition) wait(d time.Duration) {
	t.Problem = ""
	t.Error = ""
	t.Attempts = 0
	t.Since = t.m.Now
	t.setTimer(d)
}

// stall schedules another attempt after 1 s, 2 s, 4 s and so on, or gives up. The wait for newer code is no failure, so
// it never gives up on that, and counts its attempts apart.
func (t *transition) stall(problem, text string) {
	if (problem == NewerData) != (t.Problem == NewerData) {
		t.Attempts = 0
	}
	t.Attempts++
	t.stalled = t.Attempts == 1
	if t.stalled || t.FailingSince.IsZero() {
		t.FailingSince = t.m.Now
	}
	text = errortext.Clean(text)
	withinRetryFor := t.def.RetryFor > 0 && !t.m.Permanent && t.m.Now.Sub(t.FailingSince) < t.def.RetryFor
	if t.Attempts >= t.def.MaxAttempts && !withinRetryFor && problem != NewerData {
		t.die(problem, text)
		return
	}
	if t.stalled {
		t.log(Entry{Kind: EntryStalled, Step: t.Step(), Text: text})
	}
	t.Problem = problem
	t.Error = clean(text)
	t.setTimer(min(time.Second<<min(t.Attempts-1, 10), maxPause))
}

func (t *transition) die(problem, text string) {
	t.State = Dead
	t.Problem = problem
	t.Error = clean(text)
	t.Since = t.m.Now
	t.Timer++
	t.DueAt = time.Time{}
	t.log(Entry{Kind: string(Dead), Step: t.Step(), Text: text})
}

func (t *transition) setTimer(d time.Duration) {
	t.Timer++
	t.DueAt = t.m.Now.Add(d)
}

// ignore records in the history a message that changes nothing. It stores none of the sender's text, because the
// message may arrive after the flow's data was erased.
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
		t.History = slices.Delete(t.History, 1, 2)
		t.Omitted++
	}
	e.At = t.m.Now
	e.Text = clean(e.Text)
	t.History = append(t.History, e)
}

// clean shortens a text, and removes what Postgres cannot store.
func clean(text string) string {
	return clip.Text(errortext.Storable(text), maxText)
}

package flowmodel

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"jetmesh/internal/flows/flowstate"
)

// A violation ends a world, by a panic.
type violation struct{ rule, text string }

func (w *world) require(ok bool, rule, format string, args ...any) {
	if !ok {
		panic(violation{rule, fmt.Sprintf(format, args...)})
	}
}

// A watch is what the rules remember. It comes from messages and effects, not from the statuses of the flow's steps.
type watch struct {
	effects  map[string]int  // by step: made, less undone
	arrived  map[string]bool // awaited events that the flow has received
	skipped  map[string]bool // steps whose undo an operator has skipped
	awaited  *flowstate.Send // the request or undo whose reply must move the flow
	lastUndo string          // the step whose undo was sent last
	called   flowstate.State

	events   map[string]string // the step of each event that the flow has received, by id
	withheld []string          // the ids of the events that an operator has skipped
	late     map[string]int    // calls of Late, by type
	resolved bool              // an operator has taken the flow's loose ends over
}

func newWatch() watch {
	return watch{effects: map[string]int{}, arrived: map[string]bool{}, skipped: map[string]bool{},
		events: map[string]string{}, late: map[string]int{}}
}

func (w *world) index(step string) int {
	return slices.IndexFunc(w.steps, func(s flowstate.StepDefinition) bool { return s.Name == step })
}

// remains reports whether a step has an effect that the flow would have to undo.
func (w *world) remains(s flowstate.StepDefinition) bool {
	return w.effects[s.Name] > 0 && s.Undo != flowstate.Undo{} && !w.skipped[s.Name]
}

func (w *world) makeEffect(step string) {
	w.effects[step]++
	w.require(w.effects[step] == 1, "effects", "%s has a second effect", step)
	w.checkEffects()
}

func (w *world) undoEffect(step string) {
	w.effects[step]--
	w.require(w.effects[step] == 0, "effects", "%s is undone without an effect", step)
	later := slices.IndexFunc(w.steps[w.index(step)+1:], w.remains)
	w.require(later < 0, "order", "%s is undone before a later step", step)
	w.checkEffects()
}

func (w *world) checkEffects() {
	for _, s := range w.steps {
		switch w.called {
		case flowstate.Done:
			w.require(w.effects[s.Name] == 1 || w.arrived[s.Name], "effects", "the flow is done without %s", s.Name)
		case flowstate.Undone:
			w.require(!w.remains(s), "effects", "the flow is undone, and %s has its effect", s.Name)
		}
	}
}

// progress returns a flow without its records of messages.
func progress(f flowstate.Flow) flowstate.Flow {
	f.History = nil
	f.Version = 0
	f.Omitted = 0
	f.LooseEnds = nil
	f.Seen = nil
	f.Steps = slices.Clone(f.Steps)
	for i := range f.Steps {
		f.Steps[i].Had = nil
	}
	return f
}

// checkMessage checks what a message does to the flow, before the result is committed.
func (w *world) checkMessage(m flowstate.Message, r flowstate.Result) {
	moved := !reflect.DeepEqual(progress(r.Flow), progress(w.flow)) || r.Send != nil || r.Call != "" || r.Purge
	recorded := len(r.Flow.History)+r.Flow.Omitted > len(w.flow.History)+w.flow.Omitted
	if m.PublishedID != "" && !m.Skipped {
		w.events[m.PublishedID] = m.Type
	}
	switch {
	case m.Skipped:
		w.withheld = append(w.withheld, m.PublishedID)
		return
	case m.Action != "":
		w.resolved = w.resolved || moved && m.Action == flowstate.ActionResolve && w.flow.Flagged()
		w.require(moved || w.flow.Allows(m.Action) != nil || m.Action == flowstate.ActionErase, "ends", "the action %s did nothing", m.Action)
		if moved && m.Action == flowstate.ActionSkip {
			w.skipped[w.flow.Step()] = true
		}
	case w.flow.State.Finished() && m.Type != flowstate.TypeTimer: // it may flag the flow, or undo a success
		w.require(recorded && !slices.ContainsFunc(r.Send, func(s flowstate.Send) bool { return !s.Undo }), "ignored", "%s moved a finished flow on", m.Type)
		if strings.HasPrefix(m.Type, "flow.") {
			return
		}
		if !w.arrived[m.Type] && w.called == flowstate.Undone {
			w.require(r.Flow.Flagged() || r.Flow.Ended != "" || len(r.Late) > 0, "told", "the flow is undone, and nobody is told of %s", m.Type)
		}
		w.arrived[m.Type] = true
		return
	case m.Type == flowstate.TypeTimer:
		w.require(!moved || !w.dueAt.IsZero() && !w.now.Before(w.dueAt), "deadline", "timer %d moved the flow before its deadline", m.Timer)
	case strings.HasPrefix(m.Type, "flow."):
		ofUndo := m.Type == flowstate.TypeUndone || m.Type == flowstate.TypeUndoRefused
		awaited := w.awaited != nil && w.awaited.Key == m.Key && w.awaited.Undo == ofUndo
		w.require(moved == awaited && recorded, "ignored", "the reply was awaited: %t, moved the flow: %t, is in the history: %t", awaited, moved, recorded)
	default:
		w.require(!moved || !w.arrived[m.Type], "ignored", "a second event %s moved the flow", m.Type)
		w.arrived[m.Type] = true
		return
	}
	if moved {
		w.awaited = nil
	}
}

// checkCommit checks the flow after a change.
func (w *world) checkCommit(r flowstate.Result) {
	f := w.flow
	fired := slices.ContainsFunc(w.inFlight, func(l letter) bool { return l.message.Type == flowstate.TypeTimer && l.message.Timer == f.Timer })
	w.require(f.State == flowstate.Dead || f.Flagged() || w.timer != nil || fired, "ends", "the flow is %s, and has no timer", f.State)
	w.require(f.State != flowstate.Dead || f.Problem != "" && f.Error != "", "ends", "the flow is dead without a reason")
	if i := f.Current(); i >= 0 && f.State == flowstate.Running && f.Steps[i].Status == flowstate.StepWaiting {
		w.require(!w.arrived[f.Steps[i].Name], "kept", "the flow waits for %s, which has arrived", f.Steps[i].Name)
	}
	for _, s := range r.Send {
		w.checkSend(s)
		w.awaited = &s
	}
	if r.Call != "" {
		w.require(w.called == "", "once", "%s is called after %s", r.Call, w.called)
		w.called = r.Call
		w.checkEffects()
	}
	if w.called != "" || f.State == flowstate.Done || f.State == flowstate.Undone {
		w.require(cmp.Or(f.Ended, f.State) == w.called, "once", "the flow is %s, and called %q", f.State, w.called)
	}
	for _, l := range r.Late {
		w.late[l.Answer.Type]++
	}
	if f.State.Finished() && !f.Flagged() && !f.Erased && !w.resolved {
		w.checkEvents()
	}
	if r.Call == flowstate.Done {
		var got, want []string
		for _, s := range w.steps {
			want = append(want, s.Name)
		}
		w.require(json.Unmarshal(f.Data, &got) == nil && slices.Equal(got, want), "once", "the applied answers are %q, want %q", got, want)
	}
}

// checkEvents checks that a flow that has ended without a flag has accounted for each event once.
func (w *world) checkEvents() {
	for _, id := range w.withheld {
		w.require(w.events[id] != "", "accounted", "the flow is %s without a flag, although %s was skipped", w.flow.State, id)
	}
	received := map[string]int{}
	for _, step := range w.events {
		received[step]++
	}
	for _, s := range w.steps {
		used := 0
		if len(s.Events) > 0 && strings.Contains(string(w.flow.Data), s.Name) && (!s.UndoInLate || w.flow.Cause == nil) {
			used = 1
		}
		w.require(received[s.Name] == used+w.late[s.Name], "accounted", "of %d events for %s, %d took the step and %d reached Late",
			received[s.Name], s.Name, used, w.late[s.Name])
	}
}

func (w *world) checkSend(s flowstate.Send) {
	step := s.To.Consumer
	i := w.index(step)
	w.require(i >= 0, "order", "the flow sends to %s, which it did not start with", step)
	if s.Undo {
		spare := w.effects[step] == 0 // a late reply has the flow repeat an undo
		if spare && w.lastUndo != "" && i > w.index(w.lastUndo) {
			return
		}
		w.require(w.lastUndo == "" || i <= w.index(w.lastUndo), "order", "the undo of %s follows that of %s", step, w.lastUndo)
		w.lastUndo = step
		return
	}
	for _, earlier := range w.steps[:i] {
		w.require(w.effects[earlier.Name] == 1 || w.arrived[earlier.Name], "order", "%s is asked before %s has answered", step, earlier.Name)
	}
	w.require(w.lastUndo == "", "order", "%s is asked after an undo", step)
}

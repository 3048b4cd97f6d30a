package flowops

import (
	"cmp"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
)

func flowOf(r *flowstore.Row) client.Flow {
	f := client.Flow{
		Id: r.ID, Name: r.Definition, AggregateType: r.AggregateType, AggregateId: r.AggregateID, TraceId: r.TraceID,
		State: client.FlowState(r.State), Cause: causeOf(r.Cause), Problem: r.Problem, Error: r.Error,
		CreatedAt: render.UTC(r.StartedAt), Since: render.UTC(r.Since),
	}
	if !r.State.Finished() {
		f.Step = r.Step()
		f.DueAt = render.UTC(r.DueAt)
		f.WaitsFor = waitsFor(&r.Flow)
		f.Overdue = !r.DueAt.IsZero() && r.Now.Sub(r.DueAt) > flowstore.OverdueAfter
	}
	return f
}

func waitsFor(f *flowstate.Flow) string {
	var s flowstate.Step
	if i := f.Current(); i >= 0 {
		s = f.Steps[i]
	}
	switch {
	case f.State == flowstate.Dead:
		return "an operator"
	case f.Problem == flowstate.NewerData:
		return "newer code"
	case s.Status != flowstate.StepWaiting && s.Status != flowstate.StepUndoing:
		return "consumer " + flowstate.Consumer(f.Definition)
	case s.Kind == flowstate.KindSleep:
		return "the end of its sleep"
	case s.Awaits != "":
		return "event " + strings.Join(s.Events(), " or ")
	}
	return "consumer " + s.To.Consumer
}

func detailOf(r *flowstore.Row) client.FlowDetail {
	f := flowOf(r)
	d := client.FlowDetail{
		Id: f.Id, Name: f.Name, AggregateType: f.AggregateType, AggregateId: f.AggregateId, TraceId: f.TraceId, State: f.State,
		Step: f.Step, Cause: f.Cause, Problem: f.Problem, Error: f.Error, CreatedAt: f.CreatedAt, Since: f.Since, DueAt: f.DueAt,
		Overdue: f.Overdue, WaitsFor: f.WaitsFor, Erased: r.Erased, Omitted: r.Omitted, Actions: []string{}, History: []client.FlowEntry{}, Steps: []client.FlowStep{},
	}
	if !r.Erased {
		d.Payload = r.Data
	}
	for _, action := range []string{flowstate.ActionRetry, flowstate.ActionUndo, flowstate.ActionSkip, flowstate.ActionResolve} {
		if r.Allows(action) == nil {
			d.Actions = append(d.Actions, action)
		}
	}
	for _, s := range r.Steps {
		if s.NotNeeded {
			s.Status = flowstate.EntryNotNeeded
		}
		step := client.FlowStep{
			Name: s.Name, Kind: s.Kind, Status: string(s.Status), Awaits: s.Awaits, Consumer: s.To.Consumer, UndoType: s.Undo.To.Type,
			StartedAt: render.UTC(s.StartedAt),
		}
		if len(s.Or) > 0 {
			step.Or = &s.Or
		}
		d.Steps = append(d.Steps, step)
	}
	for _, e := range r.History {
		d.History = append(d.History, client.FlowEntry{At: e.At.UTC(), Kind: e.Kind, Step: e.Step, Summary: Describe(e), EventId: e.EventID, Actor: e.Actor})
	}
	return d
}

func causeOf(c *flowstate.Cause) string {
	switch {
	case c == nil:
		return ""
	case c.Kind == flowstate.ActionUndo:
		return withText("an operator undid the flow", c.Reason)
	}
	return Describe(flowstate.Entry{Kind: c.Kind, Step: c.Step, Text: c.Reason})
}

// Describe returns an entry of a flow's history as a phrase.
func Describe(e flowstate.Entry) string {
	actor := cmp.Or(e.Actor, "an operator")
	phrase := e.Kind // the default, for a state or for a kind that a later release adds
	switch e.Kind {
	case flowstate.EntryAsked:
		phrase = e.Step + " was requested"
	case flowstate.EntryAwaiting:
		phrase = "began to wait for " + e.Step
	case flowstate.EntryReplied:
		phrase = e.Step + " succeeded"
	case flowstate.EntryArrived:
		phrase = e.Step + " arrived"
	case flowstate.EntryKept:
		phrase = e.Step + " arrived early, and was kept"
	case flowstate.EntryRefused:
		phrase = e.Step + " was refused"
	case flowstate.EntryTimedOut:
		phrase = e.Step + " timed out"
	case flowstate.EntryUndoAsked:
		phrase = "the undo of " + e.Step + " was requested"
	case flowstate.EntryUndoDone:
		phrase = e.Step + " was undone"
		if e.Text == flowstate.NoRequestRecorded {
			phrase = "the undo of " + e.Step + " found nothing to undo"
		}
	case flowstate.EntryUpdated:
		phrase = "the service changed the flow's data"
	case flowstate.EntryNotNeeded:
		phrase = e.Step + " was not needed"
	case flowstate.EntrySleeping:
		phrase = "began to sleep"
	case flowstate.EntryNoReturn:
		phrase = "passed the point of no return"
	case flowstate.EntryLateCall:
		phrase = "the service dealt with the late answer for " + e.Step
	case flowstate.EntryAgreed:
		phrase = "the late event for " + e.Step + " is a refusal, and agrees with the result"
	case flowstate.EntrySkipped:
		return "an operator skipped the " + messageName(e.Text) + " for " + cmp.Or(e.Step, "an unknown step")
	case flowstate.EntryFlagged:
		phrase = "flagged for an operator"
	case flowstate.EntryFailover:
		phrase = "a database lost commits, so the steps were checked again"
	case flowstate.ActionCancel:
		phrase = "the service cancelled the flow"
	case flowstate.EntryErased:
		phrase = actor + " erased the flow's data"
	case flowstate.EntryLate:
		return "got a late " + messageName(e.Text) + " for " + e.Step
	case flowstate.EntryDuplicate:
		return "ignored a " + e.Kind + " " + messageName(e.Text) + " for " + e.Step
	case flowstate.EntryForeign:
		return "ignored a foreign " + messageName(e.Text)
	case flowstate.ActionRetry:
		phrase = actor + " retried " + cmp.Or(e.Step, "the flow")
	case flowstate.ActionUndo:
		phrase = actor + " undid the flow"
	case flowstate.ActionSkip:
		phrase = actor + " skipped the undo of " + e.Step
	case flowstate.ActionResolve:
		phrase = actor + " resolved the flow"
	}
	return withText(phrase, e.Text)
}

// messageName names an ignored event by its type, which an erasure may have removed.
func messageName(eventType string) string {
	switch eventType {
	case flowstate.TypeReplied:
		return "reply"
	case flowstate.TypeRefused:
		return "refusal"
	case flowstate.TypeUndone, flowstate.TypeUndoRefused:
		return "answer to the undo"
	}
	return "event"
}

func withText(phrase, text string) string {
	if text == "" {
		return phrase
	}
	return phrase + ": " + text
}

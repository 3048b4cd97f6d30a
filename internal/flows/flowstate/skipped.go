package flowstate

import (
	"fmt"
	"slices"
	"strings"
)

// skippedPrefix begins the Key of the loose end for a skipped message. The event's id or the request's key follows.
const skippedPrefix = "skipped "

// handleSkipped adds a loose end for a reply or an awaited event that an operator has kept from the flow.
func (t *transition) handleSkipped() {
	if t.m.PublishedID != "" {
		s, _ := t.stepOfEvent()
		if !t.ignoresEvent(s) {
			t.reportSkipped(s.Name, t.m.PublishedID, fmt.Sprintf("event %s (%s) for step %s", t.m.PublishedID, t.m.Type, s.Name))
		}
		return
	}
	switch s := t.stepOfMessage(); {
	case s == nil:
		t.reportSkipped("", t.m.Key, "the answer to request "+t.m.Key)
	case t.hasReceived(s.Key):
		t.ignore(EntryDuplicate, s.Name)
	default:
		t.reportSkipped(s.Name, s.Key, "the answer of step "+s.Name)
	}
}

func (t *transition) reportSkipped(step, id, what string) {
	t.log(Entry{Kind: EntrySkipped, Step: step, Text: t.m.Type, EventID: t.m.EventID})
	t.reportLooseEnd(LooseEnd{Step: step, Key: skippedPrefix + clean(id), Mismatch: "an operator has skipped " + clean(what) + ": replay it, or settle it by hand"})
}

// hasReceived reports whether the flow has had the event with this id, or an answer to the request with this key.
func (t *transition) hasReceived(id string) bool {
	s := t.stepWith(id)
	if s == nil {
		return slices.Contains(t.Seen, id)
	}
	return s.Status != StepWaiting && slices.ContainsFunc(t.History, func(e Entry) bool {
		late := e.Kind == EntryLate && (e.Text == TypeReplied || e.Text == TypeRefused)
		return e.Step == s.Name && (e.Kind == EntryReplied || e.Kind == EntryRefused || late)
	})
}

// dropReceivedSkips removes the loose ends of skipped messages that have arrived after all, and reports whether there
// were any.
func (t *transition) dropReceivedSkips() bool {
	before := len(t.LooseEnds)
	t.LooseEnds = slices.DeleteFunc(t.LooseEnds, func(l LooseEnd) bool {
		id, skipped := strings.CutPrefix(l.Key, skippedPrefix)
		return skipped && t.hasReceived(id)
	})
	return len(t.LooseEnds) < before
}

package subhealth

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
)

const (
	heldAfter = 5 * time.Minute // how long events may wait behind another before that needs a person
	maxHeld   = 200             // aggregates that Read looks at
)

// heldRemedy says how to free the events of a subscription that wait behind one event.
func heldRemedy(subscription, head string) string {
	return fmt.Sprintf("fix the cause that `jetmesh events show %s` has, then replay or skip that event. %s", head, unorderedRemedy(subscription))
}

func unorderedRemedy(subscription string) string {
	return fmt.Sprintf("Only if the events are independent jobs, run `jetmesh subs set %s --unordered`, and set Unordered in the code", subscription)
}

func readHeld(ctx context.Context, from Sources) ([]operator.HeldAggregate, error) {
	if from.DB == nil {
		return nil, nil
	}
	held, err := operator.Schema(from.Schema).HeldAggregates(ctx, from.DB, maxHeld)
	if isMissingOrDenied(err) {
		return nil, nil
	}
	return held, err
}

// heldByRunning counts the events that wait in their rows behind one that has not failed.
func (s *subject) heldByRunning() (n int) {
	for _, h := range s.Held {
		if h.HeadInProgress && h.Blocked == 0 && slices.Contains(s.sub.Consumers, h.Consumer) {
			n += int(h.Events)
		}
	}
	return n
}

// held names the event behind which others have waited longest.
func (s *subject) held() {
	if s.sub.Durable == nil || s.waitsOnPurpose() {
		return
	}
	var worst operator.HeldAggregate
	others := -1
	for _, h := range s.Held {
		if h.Blocked >= heldAfter && slices.Contains(s.sub.Consumers, h.Consumer) {
			others++
			if h.Blocked > worst.Blocked {
				worst = h
			}
		}
	}
	if others < 0 {
		return
	}
	evidence := fmt.Sprintf("has kept %s waiting for %s behind event %s", quantity.Of(worst.Events, "event"), minutes(worst.Blocked), worst.Head)
	if others > 0 {
		evidence += "; the same goes for " + quantity.Of(others, "other aggregate")
	}
	s.add(Condition{
		State: Blocked, Level: Attention, Since: s.Now.Add(-worst.Blocked).Truncate(time.Second), Head: &worst, Evidence: evidence, Remedy: heldRemedy(s.sub.Name, worst.Head),
	})
}

// longLine names an aggregate whose events wait for each other, although nothing fails and handlers are free. NATS sees only
// one message of it.
func (s *subject) longLine() {
	name := s.sub.Name
	if s.sub.Durable == nil || s.waitsOnPurpose() || s.waiting >= s.handlers[name] || s.Now.Sub(s.servedSince[name]) < heldAfter {
		return
	}
	var worst operator.HeldAggregate
	for _, h := range s.Held {
		if h.HeadInProgress && h.Blocked == 0 && h.Oldest > worst.Oldest && slices.Contains(s.sub.Consumers, h.Consumer) {
			worst = h
		}
	}
	explains := func(c Condition) bool { return slices.Contains([]string{Stalled, Hung, Restored, Rebuilding}, c.State) }
	if worst.Oldest < heldAfter || slices.ContainsFunc(s.found, explains) {
		return
	}
	s.add(Condition{
		State: Behind, Level: Attention, Since: s.Now.Add(-worst.Oldest).Truncate(time.Second),
		Evidence: fmt.Sprintf("is behind in one aggregate: %s waiting behind event %s, the oldest for %s", quantity.Of(worst.Events, "event"), worst.Head, minutes(worst.Oldest)),
		Remedy:   "an aggregate's events run one at a time, so make the handler faster. " + unorderedRemedy(name),
	})
}

package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/text/clip"
	"jetmesh/internal/text/quantity"
)

// A problem is one cause of failures that a survey found. Problems with the same source and key form one incident: a
// mail server's outage fails several event types with several errors, but needs only one fix.
type problem struct {
	Cause
	Source    string   `json:"source"`
	Key       string   `json:"key"`  // identifies the consumer, saga, endpoint, subscription or outbox
	Name      string   `json:"name"` // display name for Key
	ID        string   `json:"id"`   // identifies the cause within the incident
	Consumers []string `json:"consumers,omitempty"`
	Type      string   `json:"type,omitempty"`
	Advice    string   `json:"advice"`
	// Early means that the problem may still resolve itself. It opens no incident, but delays the end of an open one.
	Early bool `json:"early,omitempty"`

	stale  bool          // the problem was found in outdated data: it opens no incident, and resolves none
	sample func() string // looks up Sample on demand, if that is too costly for every survey
}

func (p *problem) needsPerson() bool { return !p.Early && !p.stale }

func (p *problem) causeID() string { return digest(p.Key, p.ID)[:10] }

func (r *Rule) selects(p *problem) bool {
	return (r.Consumer == "" || slices.ContainsFunc(p.Consumers, r.watches)) && (r.Type == "" || r.Type == p.Type)
}

// An alertWording holds the alert titles for one source. In openTitle, %[1]s is a name and %[2]s a count of units.
type alertWording struct{ unit, openTitle, resolvedTitle, othersName string }

var alertWordings = map[string]alertWording{
	SourceDispatchFailed:        {"event", "%[2]s exhausted in %[1]s", "%s has no exhausted events", "other subscribers"},
	SourceCommandFailed:         {"command", "%[2]s exhausted in %[1]s", "%s has no exhausted commands", "other subscribers"},
	SourceSagaDead:              {"saga", "%[2]s of %[1]s could not be undone", "%s has no dead sagas", "other sagas"},
	SourceEndpointDisabled:      {"", "Webhooks to %[1]s are failing", "webhooks to %s no longer need attention", "other endpoints"},
	SourceSubscriptionUnserved:  {"event", "No process is running %[1]s: %[2]s waiting", "events of %s no longer wait for a process", "other subscribers"},
	SourceSubscriptionUnhealthy: {"event", "%[1]s needs attention", "%s no longer needs attention", "other subscribers"},
	SourceRelayStalled:          {"", "Events in %[1]s are not being sent", "events in %s no longer wait for a relay", "other outboxes"},
	SourceOutboxUnhealthy:       {"", "%[1]s needs attention", "%s no longer needs attention", "the rest of the mesh"},
}

// These begin the names of incidents about flows, which share their source with sagas.
const (
	flowPrefix        = "flow "
	flaggedFlowPrefix = "flagged flow "
)

var flowWordings = map[string]alertWording{
	flowPrefix:        {unit: "dead flow", openTitle: "%[1]s has %[2]s", resolvedTitle: "%s has no dead flows"},
	flaggedFlowPrefix: {unit: "flagged flow", openTitle: "%[1]s has %[2]s", resolvedTitle: "%s has no flagged flows"},
}

const maxListedCauses = 5 // causes listed in one alert

// describe fills in the alert's title, causes and advice. Causes that were not reported before come first.
func (a *Alert) describe(name string, problems []*problem, reported map[string]bool) {
	w, shown := alertWordings[a.Source], oneLine(name)
	for prefix, wording := range flowWordings {
		if definition, ok := strings.CutPrefix(oneLine(name), prefix); ok && a.Source == SourceSagaDead {
			w = wording
			shown = definition
		}
	}
	retried, retrying := strings.CutPrefix(oneLine(name), retriesPrefix)
	retrying = retrying && retryWordings[a.Source] != alertWording{}
	if retrying {
		w = retryWordings[a.Source]
		shown = retried
	}
	if a.State == AlertOver {
		a.Title = "Resolved: " + fmt.Sprintf(w.resolvedTitle, shown)
		a.Advice = "It started on " + formatTime(a.Since) + ". No action is needed."
		if retrying || a.Source == SourceSubscriptionUnhealthy { // retries also end when RetryFor does
			a.Advice = "It started on " + formatTime(a.Since) + ". Work that was given up meanwhile is reported separately."
		}
		return
	}
	prefix := map[string]string{AlertWorse: "Worse: ", AlertWaiting: "Still open: "}[a.State]
	a.Title = prefix + fmt.Sprintf(w.openTitle, shown, quantity.Grouped(a.Count, w.unit))

	slices.SortFunc(problems, func(p, q *problem) int { return cmp.Or(q.Count-p.Count, strings.Compare(p.Name, q.Name)) })
	var fresh, known []*problem
	for _, p := range problems {
		if reported[p.causeID()] {
			known = append(known, p)
		} else {
			fresh = append(fresh, p)
		}
	}
	listed := append(fresh, known...)[:min(len(problems), maxListedCauses)]
	for _, p := range listed {
		c := p.Cause
		if p.Name != name {
			c.Text = oneLine(p.Name) + ": " + c.Text
		}
		if p.sample != nil {
			c.Sample = cmp.Or(p.sample(), c.Sample)
		}
		a.Causes = append(a.Causes, c)
	}
	a.MoreCauses = len(problems) - len(listed)
	a.Advice = "What to do: " + listed[0].Advice
	if a.State == AlertWaiting && !retrying {
		a.Advice = "It has stopped growing, but will not resolve on its own.\n" + a.Advice
	}
}

func sampleOf(aggregateType, aggregateID, failure string) string {
	return shortLine(clip.Text(aggregateType+" "+aggregateID, 100) + ": " + failure)
}

// conditionTracker tracks how long each condition has held, across this process's consecutive surveys.
type conditionTracker struct{ before, now map[string]time.Time }

// begin starts a survey, and forgets the conditions that the last one did not see.
func (s *conditionTracker) begin() {
	s.before = s.now
	s.now = map[string]time.Time{}
}

func (s *conditionTracker) since(condition string, now time.Time) time.Time {
	s.now[condition] = cmp.Or(s.before[condition], now)
	return s.now[condition]
}

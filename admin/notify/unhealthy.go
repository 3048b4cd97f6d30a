package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/internal/verdict"
)

// verdictsKey is the prefix of a bucket key; findings.Key follows. A notifier without an overview would overwrite a verdict
// that was a part of the findings.
const verdictsKey = "verdicts."

// A sharedVerdict holds one outbox's problems of the source outbox.unhealthy. Only that outbox's admin servers find them,
// and other notifiers would otherwise resolve their incidents.
type sharedVerdict struct {
	At       time.Time       `json:"at"`
	Partial  bool            `json:"partial,omitempty"`
	Problems []sharedProblem `json:"problems,omitempty"`
}

type sharedProblem struct {
	problem
	MeshWide bool `json:"meshWide,omitempty"`
	Stale    bool `json:"stale,omitempty"`
}

func (v *sharedVerdict) has(p *sharedProblem) bool {
	return slices.ContainsFunc(v.Problems, func(other sharedProblem) bool { return other.Key == p.Key && other.ID == p.ID })
}

// overviewProblems finds the overview's causes that no other source reports. others has the results of those sources.
func (s *survey) overviewProblems(ctx context.Context, others map[string]surveyResult) (surveyResult, error) {
	var verdicts []sharedVerdict
	for i := range s.outboxes { // so a verdict ends with its findings, when the outbox is replaced or retired
		o := &s.outboxes[i]
		stored := s.view.document(verdictsKey + o.Key)
		var v sharedVerdict
		_ = json.Unmarshal(stored.data, &v) // an outbox may have none
		if o.Key == s.ownKey && s.verdict != nil {
			v = s.ownVerdict(ctx, o, &v, others)
			if _, err := s.putDocument(ctx, verdictsKey+o.Key, v, stored.revision, findingsTTL); err != nil {
				return surveyResult{}, err
			}
		}
		verdicts = append(verdicts, v)
	}
	return mergeVerdicts(verdicts, s.now), nil
}

func (s *survey) ownVerdict(ctx context.Context, o *findings, previous *sharedVerdict, others map[string]surveyResult) sharedVerdict {
	found := s.verdict(ctx)
	v := sharedVerdict{At: s.now, Partial: found.Partial}
	add := func(p sharedProblem) {
		if len(v.Problems) == maxGroups {
			v.Partial = true
		} else if !v.has(&p) {
			v.Problems = append(v.Problems, p)
		}
	}
	var elsewhere []sharedProblem // they come last, in case not all problems fit
	for i := range found.Causes {
		c := &found.Causes[i]
		p := s.problemOf(c, o)
		if isReported(c, o, others) { // it opens no incident, but is not resolved either
			p.Cause = Cause{}
			p.Advice = ""
			elsewhere = append(elsewhere, sharedProblem{problem: p, MeshWide: c.MeshWide, Stale: true})
			continue
		}
		seen := s.conditions.since("overview "+p.Key, s.now)
		p.Early = !c.Lasting && s.now.Sub(seen) < unhealthyAfter
		p.Since = cmp.Or(c.Since, seen).UTC()
		add(sharedProblem{problem: p, MeshWide: c.MeshWide, Stale: c.Doubtful})
	}
	for _, p := range elsewhere {
		add(p)
	}
	if v.Partial {
		for _, p := range previous.Problems {
			p.Stale = true
			add(p)
		}
	}
	return v
}

// problemOf gives each condition an incident of its own, so that an open incident delays no alert about something else.
func (s *survey) problemOf(c *verdict.Cause, o *findings) problem {
	scope, name := o.Key, o.Name
	if c.MeshWide {
		scope = "mesh " + c.Subject
		name = cmp.Or(c.Name, c.Subject, "the mesh")
	}
	topic := c.Condition
	if slices.Contains(c.Unless, SourceRelayStalled) { // a relay that does not work has many consequences
		topic = SourceRelayStalled
	}
	p := problem{
		Source: SourceOutboxUnhealthy, Key: scope + " " + topic, ID: c.Condition + " " + c.Subject + " " + c.Type, Consumers: c.Consumers, Type: c.Type,
		Name:   name + " (" + strings.ReplaceAll(c.Condition, "_", " ") + ")",
		Advice: oneLine(s.hide("", cmp.Or(c.Remedy, "see the details, and fix the cause."))) + "\njetmesh " + oneLine(cmp.Or(c.Command, "overview")),
		Cause:  Cause{Text: shortLine(s.hide("", c.Text)), Count: c.Count, Link: s.link(nil, "")},
	}
	if names := s.namesBySource(); !c.MeshWide && len(names) > 1 && len(o.Sources) > 0 && names[o.Sources[0]] != "" {
		p.pointTo(names[o.Sources[0]])
	}
	return p
}

// isReported reports whether another source alerts on a cause, or is about to.
func isReported(c *verdict.Cause, o *findings, others map[string]surveyResult) bool {
	return slices.ContainsFunc(c.Unless, func(source string) bool {
		return slices.ContainsFunc(others[source].problems, func(p problem) bool {
			switch {
			case p.Text == "" || p.stale: // it only keeps an incident open
				return false
			case source == SourceRelayStalled:
				return p.Key == o.Key
			case source == SourceSagaDead:
				return strings.HasPrefix(p.Key, retriesPrefix)
			case source == SourceDispatchFailed && p.Early: // retries may succeed
				return false
			}
			subscriber, _, _ := strings.Cut(p.Key, ".") // an endpoint's key starts with its subscription
			return slices.Contains(c.Subscribers, subscriber) || c.OfWebhooks && p.Key == webhooksKey
		})
	})
}

// mergeVerdicts lists a mesh-wide problem once. One complete verdict is enough to tell that such a problem has ended.
func mergeVerdicts(verdicts []sharedVerdict, now time.Time) (found surveyResult) {
	isOld := func(v sharedVerdict) bool { return now.Sub(v.At) > findingsMaxAge }
	meshIsKnown := slices.ContainsFunc(verdicts, func(v sharedVerdict) bool { return !isOld(v) && !v.Partial })
	places := map[string]int{}
	for _, v := range verdicts {
		for _, p := range v.Problems {
			p.stale = p.Stale || isOld(v)
			if p.MeshWide && meshIsKnown && (isOld(v) || v.Partial && p.Stale) {
				continue
			}
			if i, known := places[p.causeID()]; !known {
				places[p.causeID()] = len(found.problems)
				found.problems = append(found.problems, p.problem)
			} else if p.needsPerson() {
				found.problems[i] = p.problem
			}
		}
	}
	return found
}

package sim

import (
	"fmt"
	"slices"
	"strings"
)

// A Verdict says what a run proves. A run has the highest verdict of its violations.
type Verdict int

const (
	Passed  Verdict = iota
	Lead            // the run was safe, but a wait or a report deserves a look
	Unknown         // the machine was too slow to finish the run
	Broken          // the product has broken a promise
)

func (v Verdict) String() string { return [...]string{"passed", "lead", "unknown", "broken"}[v] }

// leadRules are the rules for which the oracle cannot know every good reason. Any other rule is about safety.
var leadRules = []string{
	"late", "unfair", "stuck", "repeated", "residue",
	"timeout", "sleep", // a flow's timing
	"silent", "false-alarm", "miscounted", "left-out", "disagree", "incomplete", "unanswered", "flagged", // diagnosis
}

// These stand in for a rule if a run has not reached its end.
const (
	died    = "died"
	tooSlow = "too-slow"
)

// A Violation is a rule that did not hold.
type Violation struct {
	Rule    string
	Subject string // the subscription, process or command that violated it
	Text    string // what was expected, and what was seen
}

func (v Violation) String() string { return fmt.Sprintf("%s %s: %s", v.Rule, v.Subject, v.Text) }

func (v Violation) verdict() Verdict {
	switch {
	case v.Rule == tooSlow:
		return Unknown
	case slices.Contains(leadRules, v.Rule):
		return Lead
	}
	return Broken
}

func (v Violation) sameRule(other Violation) bool {
	return v.Rule == other.Rule && v.Subject == other.Subject
}

func verdictOf(violations []Violation) (highest Verdict) {
	for _, v := range violations {
		highest = max(highest, v.verdict())
	}
	return highest
}

// fail notes a violation, unless the subject has violated the rule before.
func (w *world) fail(rule, subject, format string, args ...any) {
	v := Violation{rule, subject, fmt.Sprintf(format, args...)}
	w.journal.add(func(j *journal) {
		if !slices.ContainsFunc(j.violations, v.sameRule) {
			w.log.Error().Msg(strings.ToUpper(v.verdict().String()) + " " + v.String())
			j.violations = append(j.violations, v)
		}
	})
}

// failUnmet notes the rules of a mesh at rest that have had their time.
func (w *world) failUnmet(f *facts) {
	for _, v := range f.unmet {
		w.fail(v.Rule, v.Subject, "%s", v.Text)
	}
}

func (w *world) isBroken() (broken bool) {
	w.journal.add(func(j *journal) { broken = verdictOf(j.violations) == Broken })
	return broken
}

// stuckOr returns the rule for work that is not done. Until the repair, such work is only stuck.
func (w *world) stuckOr(rule string) string {
	if w.phase == repaired {
		return rule
	}
	return "stuck"
}

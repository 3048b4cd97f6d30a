package notify

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/text/quantity"
)

// States of an [Alert].
const (
	AlertBegan   = "began"
	AlertWorse   = "worse"   // the count has doubled, or there is a new cause
	AlertWaiting = "waiting" // the incident has stopped growing, but still needs an operator
	AlertOver    = "over"
	AlertTest    = "test"
)

// An Alert is a message for people about an incident. Its JSON is the body of webhooks in the format alert.
type Alert struct {
	ID         string    `json:"id"`       // the alert's id, which stays the same when sending is retried
	Incident   string    `json:"incident"` // shared by all alerts of a rule about one consumer, saga, endpoint or relay
	State      string    `json:"state"`
	Source     string    `json:"source"`
	Rule       string    `json:"rule"` // the rule's name
	Mesh       string    `json:"mesh"` // the mesh's prefix
	Title      string    `json:"title"`
	Count      int       `json:"count"`
	Since      time.Time `json:"since"`
	At         time.Time `json:"at"`
	Causes     []Cause   `json:"causes,omitempty"`     // at most 5 causes: new ones first, then the largest
	MoreCauses int       `json:"moreCauses,omitempty"` // number of causes left out of Causes
	Advice     string    `json:"advice"`
}

// A Cause is a group of failures with the same reason.
type Cause struct {
	Text   string    `json:"text"`
	Count  int       `json:"count"`
	Since  time.Time `json:"since"`
	Sample string    `json:"sample,omitempty"`
	Link   string    `json:"link,omitempty"` // the group's page in the console; only a path if Config.ConsoleURL is empty
}

// Text returns the alert as plain text.
func (a *Alert) Text() string {
	parts := []string{a.Title}
	for _, c := range a.Causes {
		text := c.describe()
		if c.Link != "" {
			text += "\nConsole: " + c.Link
		}
		parts = append(parts, text)
	}
	return strings.Join(append(parts, a.closingText(), a.signature()), "\n\n") + "\n"
}

func (c Cause) describe() string {
	text := c.Text + "\nSince: " + formatTime(c.Since)
	if c.Sample != "" {
		text += "\nSample: " + c.Sample
	}
	return text
}

// hasURL reports whether the link is absolute: chats and pagers refuse a path.
func (c Cause) hasURL() bool { return strings.HasPrefix(c.Link, "http") }

func (a *Alert) closingText() string {
	if a.MoreCauses > 0 {
		return "And " + quantity.Grouped(a.MoreCauses, "more cause") + ": see jetmesh overview.\n\n" + a.Advice
	}
	return a.Advice
}

func (a *Alert) signature() string {
	return fmt.Sprintf("Rule %q in mesh %q, as of %s.", a.Rule, a.Mesh, formatTime(a.At))
}

// alertOf converts a single notification to an alert for people. Such notifications come from [Notifier.Notify], or
// from a stored notice that has no alert.
func (n *Notifier) alertOf(about *Notification, r *Rule) *Alert {
	cause := Cause{
		Text: shortLine(cmp.Or(about.ErrorMessage, about.ErrorCode, about.Source)), Count: 1, Since: about.At,
		Sample: shortLine(strings.TrimSpace(about.AggregateType + " " + about.AggregateID)), Link: about.Link,
	}
	return &Alert{
		ID: about.ID, Incident: digest(r.ID, about.Key), State: AlertBegan, Source: about.Source, Rule: r.Name, Mesh: n.m.Names.Prefix(),
		Title: about.Title(), Count: 1, Since: about.At, At: about.At, Causes: []Cause{cause},
		Advice: "What to do: look it up in the console. This is the only message about this failure.",
	}
}

func formatTime(t time.Time) string { return t.UTC().Format("2 Jan 2006 15:04 UTC") }

package overview

import (
	"strings"

	"jetmesh/admin/client"
)

// IsOfOutbox reports whether a cause comes from the tables or connections of the reporting server, rather than from
// what all outboxes share. Failing events may be of any outbox: their Source tells.
// The cause may come from another server, so only its fields in the API count.
func IsOfOutbox(c *client.Cause) bool {
	switch c.Kind {
	case "commands", "subscription", "webhook":
		return false
	case "relay":
		return c.Code != client.EventsWaiting || c.Source != ""
	}
	ofSubscriber := c.Code == client.EventsWaiting && strings.HasPrefix(c.ErrorCode, "topic_") && c.Consumer != ""
	return !ofSubscriber
}

// IsOfRows reports whether a cause's failing events are rows of the reporting server's outbox, which lists them.
func IsOfRows(c *client.Cause) bool { return strings.HasPrefix(c.Command, "events ls ") }

// ConcludeMerged updates the verdict, order and totals of an overview whose causes and problems were replaced with
// those of all outboxes. Each outbox lists at most maxCauses, so no total falls below the one that the overview had.
func ConcludeMerged(o *client.Overview) {
	if state, text := verdict(o); o.State != "away" && (o.State != "ok" || state != "ok") { // a calm verdict may name idle subscriptions
		o.State, o.Verdict = state, text
		warnIfSlow(o)
	}
	o.Causes, o.CauseTotals = shortlist(o.Causes, o.CauseTotals)
	o.Problems, o.ProblemTotals = shortlist(o.Problems, o.ProblemTotals)
}

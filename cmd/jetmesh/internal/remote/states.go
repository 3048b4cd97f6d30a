package remote

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/text/quantity"
)

// stateWord translates the API's statuses, and its words in traces, to the states of docs/reference/concepts.md.
func stateWord(status string, retrying bool) string {
	switch status {
	case "pending", "dispatching", "in flight", "held", "not copied", "replayed":
		return eventstate.Waiting
	case "dispatched", "succeeded", "taps only":
		return eventstate.Handled
	case "failed":
		return eventstate.Of(status, retrying, false)
	}
	return status
}

// stateCell shows the state on a terminal, and the API's status in piped output, which scripts compare.
func stateCell[S ~string](status S, nextRetry time.Time) operate.DualText {
	return operate.State(stateWord(string(status), !nextRetry.IsZero()), string(status))
}

// eventStateCell is stateCell for an event, whose state the admin server tells.
func eventStateCell[S ~string](state client.EventState, status S) operate.DualText {
	return operate.State(string(state), string(status))
}

// groupStateCell is like stateCell, for groups that mix retrying and exhausted records.
func groupStateCell[S ~string](status S) operate.DualText {
	if status == "failed" {
		return operate.State("failing", "failed")
	}
	return stateCell(status, time.Time{})
}

// countOf formats one of the counts, with a + if there may be more, and as ? if it is unknown.
func countOf(c *client.EventCounts, name string, n int) string {
	switch {
	case c.Incomplete && n == 0:
		return "?"
	case slices.Contains(c.AtLeast, name):
		return quantity.Number(n) + "+"
	}
	return quantity.Number(n)
}

// failingCell is empty only if nothing is known to fail, and all failures were read.
func failingCell(c *client.EventCounts) operate.DualText {
	if c.Incomplete && c.Exhausted+c.Retrying-c.Planned == 0 {
		return operate.DualText{Terminal: "unknown"}
	}
	return operate.Failing(c.Exhausted, c.Retrying-c.Planned)
}

// statesOfEndpoint returns the counts of a webhook endpoint.
func statesOfEndpoint(e *client.WebhookEndpoint) *client.EventCounts {
	n := cmp.Or(e.Counts, &client.Counts{Waiting: e.Waiting, Incomplete: true})
	return &client.EventCounts{Waiting: n.Waiting, Retrying: n.Retrying, Planned: n.Planned, Exhausted: n.Exhausted, Skipped: n.Skipped, Incomplete: n.Incomplete}
}

// statesText lists the counts of the states that have not ended well.
func statesText(c *client.EventCounts) string { return statesWithBriefRuns(c, 0) }

// statesWithBriefRuns adds an estimate of the runs that no list has; see [briefRuns].
func statesWithBriefRuns(c *client.EventCounts, brief int) string {
	var parts []string
	add := func(state string, n int) { parts = append(parts, countOf(c, state, n)+" "+state) }
	add(eventstate.Waiting, c.Waiting)
	if brief > 0 {
		parts = append(parts, fmt.Sprintf("about %d running (%d too brief to list)", c.Running+brief, brief))
	} else {
		add(eventstate.Running, c.Running)
	}
	if c.Planned > 0 {
		add(eventstate.Postponed, c.Planned)
	}
	add(eventstate.Retrying, c.Retrying-c.Planned)
	add(eventstate.Exhausted, c.Exhausted)
	if c.Skipped > 0 || !slices.Contains(c.AtLeast, eventstate.Skipped) { // otherwise they were not counted
		add(eventstate.Skipped, c.Skipped)
	}
	text := strings.Join(parts, ", ")
	if c.WithoutCopy > 0 {
		text += "; " + withoutCopyText(c)
	}
	return text
}

func withoutCopyText(c *client.EventCounts) string {
	if c.WithoutCopy == 1 {
		return "1 published event also waits for its copy"
	}
	return countOf(c, "withoutCopy", c.WithoutCopy) + " published events also wait for their copies"
}

// runningText says since when and where a handler runs. It returns "" if none does.
func runningText(r client.RunningHandler) string {
	if r.Since.IsZero() {
		return ""
	}
	text := fmt.Sprintf("for %s in process %s, attempt %d", runningFor(r), r.Instance, r.Attempt)
	if r.PastTimeout {
		text += "; the handler hangs past its Timeout"
	}
	return text
}

func runningFor(r client.RunningHandler) string { return elapsed(r.Since) }

// elapsed allows for a clock that is ahead.
func elapsed(since time.Time) string {
	return strings.TrimPrefix(operate.Age(since), "in ")
}

// progressText says why an event waits, or since when and where it runs. It returns "" for other events.
func progressText(why client.WaitReason, r client.RunningHandler) string {
	if r.Since.IsZero() {
		return why.Text
	}
	return "It has been running " + runningText(r) + "."
}

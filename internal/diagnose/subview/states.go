package subview

import (
	"maps"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
)

// withoutCopy names the count of published events that have no copy yet.
const withoutCopy = "withoutCopy"

// CountQuery selects the states that a description counts. The others need scans of large tables.
func CountQuery(runs []roster.Run) operator.Query {
	states := []string{eventstate.Waiting, eventstate.Running, eventstate.Retrying, eventstate.Exhausted, eventstate.Skipped}
	return operator.Query{States: states, Running: RunningIDs(runs)}
}

// RowCounts count one outbox's events by state.
type RowCounts struct {
	ByConsumer map[string][]operator.StateCount
	capped     map[string][]string // as in [operator.StateCounts], and also for withoutCopy
	uncopied   map[string]int      // by consumer
}

// NewRowCounts joins the counts of the outbox and of its topic log.
func NewRowCounts(counts operator.StateCounts, uncopied published.Uncopied) RowCounts {
	r := RowCounts{ByConsumer: map[string][]operator.StateCount{}, capped: map[string][]string{withoutCopy: uncopied.Capped}, uncopied: uncopied.ByConsumer}
	maps.Copy(r.capped, counts.Capped)
	for _, c := range counts.Counts {
		r.ByConsumer[c.Consumer] = append(r.ByConsumer[c.Consumer], c)
	}
	return r
}

// Consumers lists the consumers that have a count.
func (r *RowCounts) Consumers() []string {
	consumers := slices.AppendSeq(slices.Collect(maps.Keys(r.ByConsumer)), maps.Keys(r.uncopied))
	for _, capped := range r.capped {
		consumers = append(consumers, capped...)
	}
	slices.Sort(consumers)
	return slices.Compact(consumers)
}

// States sums up the counts of some consumers.
func (r *RowCounts) States(consumers []string, processes []roster.Process) *client.EventCounts {
	sum := &client.EventCounts{Listed: true}
	byState := map[string]*int{
		eventstate.Scheduled: &sum.Scheduled, eventstate.Waiting: &sum.Waiting, eventstate.Running: &sum.Running, eventstate.Retrying: &sum.Retrying,
		eventstate.Exhausted: &sum.Exhausted, eventstate.Skipped: &sum.Skipped, eventstate.Handled: &sum.Handled,
	}
	for _, consumer := range consumers {
		for _, c := range r.ByConsumer[consumer] {
			*byState[c.State] += c.Events
			sum.Planned += c.Planned
		}
		sum.WithoutCopy += r.uncopied[consumer]
	}
	for state, capped := range r.capped {
		if slices.ContainsFunc(capped, func(consumer string) bool { return consumer == "" || slices.Contains(consumers, consumer) }) {
			markAtLeast(sum, state)
		}
	}
	markUnreportedRuns(sum, processes)
	return sum
}

// StatesInNATS returns the states of a subscription without rows. c counts its messages and failure records.
func StatesInNATS(name string, c client.Counts, runs []roster.Run, processes []roster.Process) *client.EventCounts {
	states := &client.EventCounts{Waiting: c.Waiting, Retrying: c.Retrying, Planned: c.Planned, Exhausted: c.Exhausted, Skipped: c.Skipped, Incomplete: c.Incomplete}
	for _, run := range runs {
		if run.Subscription != name {
			continue
		}
		from := &states.Waiting
		if run.Attempt > 1 || run.PastTimeout {
			from = &states.Retrying
		}
		if *from > 0 { // otherwise the event was settled or exhausted since the report
			*from--
			states.Running++
		}
	}
	states.Planned = min(states.Planned, states.Retrying)
	markUnreportedRuns(states, processes)
	return states
}

func markUnreportedRuns(c *client.EventCounts, processes []roster.Process) {
	if c.Running > 0 && slices.ContainsFunc(processes, func(p roster.Process) bool { return len(p.Running) >= roster.MaxRuns }) {
		markAtLeast(c, eventstate.Running)
	}
}

func markAtLeast(c *client.EventCounts, names ...string) {
	c.AtLeast = slices.Concat(c.AtLeast, names)
	slices.Sort(c.AtLeast)
	c.AtLeast = slices.Compact(c.AtLeast)
}

// AddStates adds counts to a sum. nil stands for counts that are unknown, which leave the sum too low.
func AddStates(sum, c *client.EventCounts) {
	if c == nil {
		markAtLeast(sum, slices.Concat(eventstate.All, []string{withoutCopy})...)
		return
	}
	sum.Scheduled += c.Scheduled
	sum.Waiting += c.Waiting
	sum.Running += c.Running
	sum.Retrying += c.Retrying
	sum.Planned += c.Planned
	sum.Exhausted += c.Exhausted
	sum.Skipped += c.Skipped
	sum.Handled += c.Handled
	sum.WithoutCopy += c.WithoutCopy
	sum.Incomplete = sum.Incomplete || c.Incomplete
	markAtLeast(sum, c.AtLeast...)
}

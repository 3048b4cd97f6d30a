//go:build unix

package drill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/drill/workload"
)

// FlowEvidence is what the business's tables of both databases say about flows.
type FlowEvidence struct {
	Started []StartedFlow
	Ends    []FlowEnd
	Effects []FlowEffect // oldest first
	Left    []LeftFlow
	Named   []NamedFlow
}

// A StartedFlow is the business's row about a flow.
type StartedFlow struct {
	ID, Trouble string
	At          int
	StartedAt   time.Time
}

// A FlowEnd is a committed call of Done or Undone.
type FlowEnd struct {
	ID      string
	Done    bool
	Answers []int
	At      time.Time
}

// A FlowEffect is a participant's effect, or the undo of one.
type FlowEffect struct {
	ID   string
	Step int
	Undo bool
	At   time.Time
}

// A NamedFlow is a flow that the product shows as open in a failover, or as flagged.
type NamedFlow struct {
	ID      string
	Flagged bool
	History []flowstate.Entry
}

// movedAt returns when the flow last moved before it was named. A late answer puts that after the flow's end.
func (f *NamedFlow) movedAt() (before time.Time) {
	var last time.Time
	for _, e := range f.History {
		switch e.Kind {
		case flowstate.EntryFailover:
			before = last
		case flowstate.EntryDuplicate, flowstate.EntryLate, flowstate.EntryForeign:
		default:
			last = e.At
		}
	}
	return before
}

// A LeftFlow is a flow that was not purged.
type LeftFlow struct{ ID, State, History string }

// FlowCounts counts the flows by their end.
type FlowCounts struct {
	Done, Undone int
	Late         int // undone although it had no trouble, because a fault outlasted a deadline
	FailedOver   int // open during a failover
	Named        int
	Torn         int // of the named flows, those whose effects do not add up to their end
}

const (
	purgeTimers = `select timer_id from mesh.flow where state in ('done', 'undone') and timer_id is not null`
	// flowName is the id that the business gave to a flow. The record of a lost flow has it in its error.
	flowName = `coalesce(substring(progress::text from 'for (\S+), whose flow is lost'), aggregate_id)`
	// nearFailover allows for the relay's lease, by which it tells when commits were lost, and for a prompt return.
	nearFailover = 20 * time.Second
)

// purgeFlows notes the flows that the product has named, and ends the retention of the finished ones.
func (d *drill) purgeFlows(ctx context.Context) (err error) {
	d.namedFlows, err = queryAll[NamedFlow](ctx, d, `
		with due as (update mesh.scheduled set not_before = now() where id in (`+purgeTimers+`))
		select `+flowName+`, problem is not null and state <> 'dead', history
		from mesh.flow where failover_at is not null or problem = 'mismatch'`)
	return err
}

func (d *drill) collectFlows(ctx context.Context) (e FlowEvidence, err error) {
	if e.Started, err = queryAll[StartedFlow](ctx, d, `select id, trouble, at, started_at from drill_flow`); err != nil {
		return e, err
	}
	if e.Ends, err = queryAll[FlowEnd](ctx, d, `select flow_id, done, answers, ended_at from drill_flow_end`); err != nil {
		return e, err
	}
	if e.Effects, err = queryAll[FlowEffect](ctx, d, `select flow_id, step, undo, written_at from drill_flow_effect`); err != nil {
		return e, err
	}
	slices.SortFunc(e.Effects, func(a, b FlowEffect) int { return a.At.Compare(b.At) }) // both databases have one clock
	e.Left, err = queryAll[LeftFlow](ctx, d, `select `+flowName+`, state, history::text from mesh.flow`)
	e.Named = d.namedFlows
	return e, err
}

// checkFlows checks that each flow ended once, with all its effects or none.
func (o *oracle) checkFlows() (counts FlowCounts) {
	ends, effects := map[string][]FlowEnd{}, map[string][]FlowEffect{}
	for _, end := range o.e.Flows.Ends {
		ends[end.ID] = append(ends[end.ID], end)
	}
	for _, effect := range o.e.Flows.Effects {
		effects[effect.ID] = append(effects[effect.ID], effect)
	}
	named, flagged := map[string]*NamedFlow{}, map[string]bool{}
	for _, f := range o.e.Flows.Named {
		named[f.ID] = &f
		flagged[f.ID] = flagged[f.ID] || f.Flagged
	}
	counts.Named = len(named)
	for _, f := range o.e.Flows.Left {
		if !flagged[f.ID] {
			o.addFinding("flow-end", "", "%s is %s, and was not purged: %s", f.ID, f.State, f.History)
		}
	}
	for _, f := range o.e.Flows.Started {
		if len(ends[f.ID]) == 1 {
			o.checkFlow(f, ends[f.ID][0], effects[f.ID], named[f.ID], &counts)
		} else {
			o.addFinding("flow-end", "", "%s ended %d times, want once", f.ID, len(ends[f.ID]))
		}
		delete(ends, f.ID)
		delete(effects, f.ID)
	}
	for id := range ends {
		o.addFinding("flow-start", "", "%s ended, and was never committed", id)
	}
	for id := range effects {
		if named[id] != nil && len(o.e.Failovers) > 0 { // its start was lost
			counts.Torn++
		} else {
			o.addFinding("flow-start", "", "%s had effects, and was never committed", id)
		}
	}
	return counts
}

func (o *oracle) checkFlow(f StartedFlow, end FlowEnd, effects []FlowEffect, naming *NamedFlow, counts *FlowCounts) {
	named := naming != nil
	canFinish := f.Trouble == "" || f.Trouble == workload.DoneFails
	if end.Done {
		counts.Done++
	} else {
		counts.Undone++
		if canFinish {
			counts.Late++
		}
	}
	answers := []int{workload.StepReserve, workload.StepPay, workload.StepBook, workload.StepShipped}
	if end.Done && (!canFinish || !slices.Equal(end.Answers, answers)) {
		o.addFinding("flow-end", "", "%s is done with the answers %v and the trouble %q, want %v and none", f.ID, end.Answers, f.Trouble, answers)
	}
	// The standby stops a moment before the span begins.
	failedOver := inFlightDuring(o.e.Failovers, Row{CreatedAt: f.StartedAt, UpdatedAt: end.At.Add(time.Second)})
	if failedOver {
		counts.FailedOver++
	}
	lastMove := end.At
	if named && naming.movedAt().After(lastMove) {
		lastMove = naming.movedAt()
	}
	near := inFlightDuring(o.e.Failovers, Row{CreatedAt: f.StartedAt.Add(-nearFailover), UpdatedAt: lastMove.Add(nearFailover)})
	if named && !near && !inFlightDuring(o.e.Recoveries, Row{CreatedAt: f.StartedAt, UpdatedAt: lastMove}) {
		o.addFinding("flow-named", "", "%s is named, but was open from %s to %s, far from any failover", f.ID, f.StartedAt.Format(time.TimeOnly), end.At.Format(time.TimeOnly))
	}
	var got []int // a step for its effect, and the negative for its undo
	for _, e := range effects {
		if e.Undo {
			e.Step = -e.Step
		}
		got = append(got, e.Step)
	}
	switch want := wantedEffects(f, end.Done, got); {
	case slices.Equal(got, want):
	case named && balances(got, end.Done): // work that was lost is done again out of order
	case named:
		counts.Torn++
	default:
		o.addFinding("flow-effects", "", "%s (done: %t, trouble %q at step %d) had the effects %v, want %v", f.ID, end.Done, f.Trouble, f.At, got, want)
	}
}

// balances reports whether each effect is left once for a flow that is done, and none for another.
func balances(got []int, done bool) bool {
	left, want := map[int]int{}, 0
	for _, step := range got {
		left[max(step, -step)] += step / max(step, -step)
	}
	if done {
		want = 1
	}
	return left[workload.StepReserve] == want && left[workload.StepPay] == want && left[workload.StepBook] == want
}

// wantedEffects returns all effects for a flow that is done. An undone flow may have had the first few, which are then
// undone in reverse order.
func wantedEffects(f StartedFlow, done bool, got []int) []int {
	all := []int{workload.StepReserve, workload.StepPay, workload.StepBook}
	if done {
		return all
	}
	if f.Trouble == workload.Refuses || f.Trouble == workload.Overtaken {
		all = all[:f.At-1]
	}
	want := slices.DeleteFunc(all, func(step int) bool { return !slices.ContainsFunc(got, func(had int) bool { return had >= step }) })
	for _, step := range slices.Backward(want) {
		want = append(want, -step)
	}
	return want
}

func (c FlowCounts) String() string {
	return fmt.Sprintf("%d flows done, %d undone, %d of them by a fault; %d were open in a failover, %d are named, %d of them torn",
		c.Done, c.Undone, c.Late, c.FailedOver, c.Named, c.Torn)
}

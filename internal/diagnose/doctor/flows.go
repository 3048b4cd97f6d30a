package doctor

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/text/quantity"
)

// checkFlows reports dead, stalled, overdue and flagged flows by definition. An outbox without flows has no finding.
var checkFlows = check{"flows", func(ctx context.Context, e *examination) ([]Finding, error) {
	store := flowstore.Store{DB: e.db, Schema: e.Schema}
	sum, err := store.Summary(ctx)
	if err != nil || len(sum.Counts) == 0 && len(sum.Dropped) == 0 {
		return nil, err
	}
	counts, dropped, atLeast := map[flowstate.State]int64{}, int64(0), ""
	for _, c := range sum.Counts {
		counts[c.State] += c.Flows
		if c.Flows == flowstore.MaxCount {
			atLeast = "at least "
		}
	}
	for _, d := range sum.Dropped {
		dropped += d.Events
	}
	running, undoing, dead := counts[flowstate.Running], counts[flowstate.Undoing], counts[flowstate.Dead]
	findings := []Finding{ok("%s%d running, %d undoing, %d dead; events that found no flow: %d", atLeast, running, undoing, dead, dropped).
		fact("running", running).fact("undoing", undoing).fact("dead", dead).fact("dropped", dropped)}
	for _, g := range sum.Groups {
		findings = append(findings, flowFinding(g))
	}
	failovers, err := store.Failovers(ctx)
	for _, o := range failovers {
		f := Finding{Level: OK}.fact("count", o.Flows)
		f.found = func(flag string) string {
			return fmt.Sprintf("%s open in a failover %s ago; the steps were checked: see `jetmesh sagas flows --state %s --name %s%s`",
				quantity.Phrase(o.Flows, "flow was", "flows were"), formatAge(time.Since(o.LastAt)), flowstore.InFailover, o.Definition, flag)
		}
		f.Check = "flows.failover"
		f.Subject = o.Definition
		findings = append(findings, f)
	}
	return findings, err
}}

// flowFinding leaves out the texts of services and participants: the permission to run doctor does not include them.
func flowFinding(g flowstore.Group) Finding {
	found, advice, first := g.Text(), "", &g.Sample
	switch {
	case g.Condition == flowstore.Overdue:
		found += fmt.Sprintf(": %s for %s", g.Why(), formatAge(time.Since(g.Since())))
		advice = "run a relay, and a process with the definition's Subscription; if both run, retry the flows"
	case g.Condition == flowstore.Flagged:
		found += ": something has happened that their result does not account for"
		advice = "settle what each flow's error names, then resolve it"
	case first.Problem == flowstate.DataChanged:
		found += ": their data does not fit its type, or a field may have been renamed"
		advice = "give the definition a Version and an Upgrade, correct its Upgrade or Convert, or go back to the earlier type; then retry the flows"
	case first.Problem == flowstate.NewerData:
		found += ": newer code has stored their data"
		advice = fmt.Sprintf("deploy a definition whose Version is at least %d: the flows wait for it", first.DataVersion)
	case first.Problem == flowstate.UnknownStep:
		found += ": no process knows step " + first.Step()
		advice = "run a process whose definition has the step, or undo the flows"
		if g.Condition == flowstore.Dead {
			advice = "run a process whose definition has the step and retry the flows, or undo them"
		}
	case g.Condition == flowstore.Stalled:
		found += ": a function of the definition fails"
		advice = "fix the function: the flows try again, by default for 23 hours, and are then dead"
	default:
		found += ", the first of " + first.Problem
		advice = "fix the cause and retry the flows, or finish their work by hand and resolve them"
	}
	f := ok("%s", found).fact("count", g.Count).fact("flowId", first.ID).warn(func(flag string) string {
		return "see `jetmesh " + g.Command() + flag + "`: " + advice
	})
	f.Check = "flows." + g.Condition
	f.Subject = first.Definition
	return f
}

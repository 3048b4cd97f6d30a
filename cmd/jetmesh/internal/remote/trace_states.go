package remote

import (
	"cmp"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/internal/eventstate"
)

// maxExplainedSteps bounds the requests for the steps of one tree.
const maxExplainedSteps = 10

// explainSteps asks why the open steps of a tree wait, and marks those that run. It returns a sentence by the step's id.
func (c *adminCall) explainSteps(nodes []client.TraceNode) map[string]string {
	notes, asked := map[string]string{}, 0
	for i := range nodes {
		n := &nodes[i]
		open := slices.Contains([]string{eventstate.Waiting, eventstate.Running, eventstate.Retrying}, stateWord(n.State, false))
		switch {
		case n.Kind != client.TraceNodeHandler || n.Tap || !open:
		case n.OfCommand && n.State == "in flight":
			n.State = eventstate.Running
		case !n.OfCommand && asked < maxExplainedSteps:
			asked++
			at := c.statusOfStep(n)
			notes[n.Id] = progressText(at.WaitReason, at.Running)
			if at.WaitReason.Code == eventstate.Postponed { // the tree adds the reason
				notes[n.Id] = "for " + elapsed(at.WaitReason.Since) + " so far:"
			}
			if at.EventState == client.EventRunning {
				n.State = eventstate.Running
			}
		}
	}
	return notes
}

// statusOfStep returns the zero status if the admin server cannot tell: the tree is worth showing without it.
func (c *adminCall) statusOfStep(n *client.TraceNode) client.SubscriberStatus {
	ctx := withoutLink(c.ctx)
	if n.RecordId != "" {
		e, _ := c.GetEvent(ctx, n.RecordId)
		return client.SubscriberStatus{EventState: e.State, WaitReason: e.WaitReason, Running: e.Running}
	}
	e, _ := c.GetPublishedEvent(ctx, n.Parent) // the subscriber has no copy yet
	for _, s := range e.Subscribers {
		if s.Consumer == n.Name {
			return s
		}
	}
	return client.SubscriberStatus{}
}

func stateOfStep(n *client.TraceNode) string {
	if n.Planned && n.State != eventstate.Running {
		return eventstate.Postponed
	}
	return n.State
}

// inStates returns the steps with the states that lists show. What else the API's word says goes into the notes.
func inStates(nodes []client.TraceNode, notes map[string]string) []client.TraceNode {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		n := &nodes[i]
		n.State = stateOfStep(n)
		switch n.State {
		case passedOn:
			n.State = eventstate.Handled
			notes[n.Id] = "passed on; --timeline has the deliveries"
		case "not copied":
			notes[n.Id] = cmp.Or(notes[n.Id], "the relay has yet to copy it")
		case "taps only":
			notes[n.Id] = "only taps have received it"
		}
		n.State = stateWord(n.State, false)
	}
	for i := range nodes {
		if n := &nodes[i]; n.Depth == 0 && n.State == eventstate.Waiting && onlyRuns(nodes[i+1:]) {
			n.State = eventstate.Running
		}
	}
	return nodes
}

// onlyRuns reports whether the steps before the next request have one that runs, and none that waits.
func onlyRuns(steps []client.TraceNode) (runs bool) {
	for _, n := range steps {
		if n.Depth == 0 {
			break
		}
		if n.State == eventstate.Waiting {
			return false
		}
		runs = runs || n.State == eventstate.Running
	}
	return runs
}

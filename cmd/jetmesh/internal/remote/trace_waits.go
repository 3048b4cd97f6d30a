package remote

import (
	"slices"

	"jetmesh/admin/client"
	"jetmesh/internal/eventstate"
)

// withWaits shows in a tree where its events still wait at a webhook endpoint, which only the timeline knows.
// It also notes the events that were dropped as repeats.
// Keep it like withWaits in the console's parts/tree.tsx.
func withWaits(nodes []client.TraceNode, trace *client.Trace, notes map[string]string) (steps []client.TraceNode) {
	waits := map[string][]int{} // the trace's items, by event
	for i, item := range trace.Items {
		if earlier, ok := item.Details["repeatOf"].(string); ok {
			notes[item.EventId+"/"] = "dropped as a repeat of " + earlier // the id of the owner's step
		}
		if item.Details["waitsFor"] != nil {
			waits[item.EventId] = append(waits[item.EventId], i)
		}
	}
	request := 0
	for _, n := range nodes {
		if n.Depth == 0 {
			request = len(steps)
		}
		if n.Kind != client.TraceNodeHandler || n.Tap || len(waits[n.RecordId]) == 0 {
			steps = append(steps, n)
			continue
		}
		for _, i := range waits[n.RecordId] {
			item := &trace.Items[i]
			id := n.RecordId + "/" + item.Subscription
			if why, ok := item.Details["why"].(string); ok && !slices.ContainsFunc(nodes, func(n client.TraceNode) bool { return n.Id == id }) {
				notes[id] = "it " + why
				steps = append(steps, client.TraceNode{Id: id, Parent: n.Parent, Depth: n.Depth, Kind: n.Kind, Name: item.Subscription, Tap: true, State: eventstate.Waiting})
			}
		}
		switch { // nobody else has handled the event
		case isPassedOn(&n):
			n.Name = forEndpoints
			n.State = eventstate.Waiting
		case n.State == "taps only":
			n.State = eventstate.Waiting
		}
		steps = append(steps, n)
		if r := &steps[request]; slices.Contains([]string{"", "scheduled", eventstate.Handled, eventstate.Skipped}, r.State) {
			r.State = eventstate.Waiting
		}
	}
	return steps
}

package trace

import (
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
)

// One request may be about many things, as an import is. An id's own steps are its records, and all that they caused.

// markOwn takes the records found so far as the id's own. A copy stands for its original.
func (c *collector) markOwn() {
	for id, r := range c.written {
		c.own[id] = true
		c.own[published.IDOf(&r.Event)] = true
		c.own[handler.OriginalID(&r.Event)] = true
	}
	for id := range c.log {
		c.own[id] = true
	}
	for id := range c.commands {
		c.own[id] = true
	}
}

// markSequels adds the events that continue an own record without naming it as their cause: its edited copies, and the
// other events of its flow.
func (c *collector) markSequels() {
	flows := map[string]bool{c.id: true}
	for id, r := range c.written {
		if !c.own[id] {
			continue
		}
		flows[flowOf(&r)] = true
		for next := r.ReplacedBy(); next != ""; next = c.written[next].ReplacedBy() {
			c.own[next] = true
		}
	}
	for id, r := range c.written {
		if flow := flowOf(&r); flow != "" && flows[flow] {
			c.own[id] = true
		}
	}
}

// flowOf returns the id of the flow to which a request, reply or timer belongs, or "".
func flowOf(r *store.Row) string {
	if r.Type == flowstate.TypeTimer {
		return r.AggregateID
	}
	id, _, _ := strings.Cut(r.Headers[flowstate.HeaderKey], "/")
	return id
}

// narrow leaves in each request of an arranged tree the own steps and their causes. The traces in whole keep all steps.
func narrow(nodes []client.TraceNode, whole []string) (kept []client.TraceNode) {
	for len(nodes) > 0 {
		end := 1
		for end < len(nodes) && nodes[end].Depth > 0 {
			end++
		}
		if slices.Contains(whole, nodes[0].TraceId) {
			kept = append(kept, nodes[:end]...)
		} else {
			kept = append(kept, narrowRequest(nodes[0], nodes[1:end])...)
		}
		nodes = nodes[end:]
	}
	return kept
}

func narrowRequest(request client.TraceNode, steps []client.TraceNode) []client.TraceNode {
	if !slices.ContainsFunc(steps, func(n client.TraceNode) bool { return n.Own }) { // a saga names only its request
		for i := range steps {
			steps[i].Own = true
		}
	}
	var own, kept []client.TraceNode
	causes := map[string]bool{}
	for _, n := range slices.Backward(steps) { // a step follows its parent
		if n.Own {
			own = append(own, n)
		}
		if n.Own || causes[n.Id] {
			causes[n.Parent] = true
			kept = append(kept, n)
		}
	}
	request.Narrowed = len(kept) < len(steps)
	summarize(&request, own)
	kept = append(kept, request)
	slices.Reverse(kept)
	return kept
}

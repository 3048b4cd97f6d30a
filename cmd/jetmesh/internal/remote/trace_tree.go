package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/text/quantity"
	"jetmesh/webhook/endpoints"
)

// pipedTreeWidth is the width of a tree in a pipe. People read it there too; scripts use -o json.
const pipedTreeWidth = 100

// printTree prints the tree of an id, without the timeline.
func (c *adminCall) printTree(id string) error {
	answer, err := operate.Call(c.ctx, func(ctx context.Context) (client.TraceTree, error) { return c.TraceTree(ctx, id) })
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(answer.Body)
	}
	if nodes := answer.Value.Nodes; c.terminal() {
		notes := c.explainSteps(nodes)
		trace, _ := c.Trace(withoutLink(c.ctx), id) // the tree is worth showing without it
		err = operate.PrintTree(c.out, inStates(c.nameEndpoints(withWaits(nodes, &trace, notes)), notes), notes, operate.Width(c.out))
	} else {
		err = operate.PrintTree(c.out, c.nameEndpoints(nodes), nil, pipedTreeWidth)
	}
	c.warnOfMissing("tree", answer.Value.Incomplete)
	c.warnOfUnanswered(answer.Value.Asked)
	return err
}

// treeIfAny returns the tree of an id. After an error, it returns an empty tree that says what is missing.
func (c *adminCall) treeIfAny(id string) client.TraceTree {
	tree, err := c.TraceTree(withoutLink(c.ctx), id)
	// A saga without events has no tree.
	if e, ok := errors.AsType[*client.Error](err); err == nil || ok && e.Status == 404 {
		return tree
	}
	return client.TraceTree{Incomplete: []string{"all steps: " + err.Error()}}
}

// warnOfMissing names the parts that a trace or its tree lacks.
func (c *adminCall) warnOfMissing(what string, parts []string) {
	if len(parts) > 0 {
		text := fmt.Sprintf("The %s is incomplete. Missing: %s.", what, operate.Printable(strings.Join(parts, ", ")))
		c.printHint("%s", operate.Wrap(text, 2, operate.Width(c.errs)))
	}
}

// The name of the step that copies a published event for webhook endpoints, and its state after that.
const (
	forEndpoints = "for webhook endpoints"
	passedOn     = "passed on"
)

// nameEndpoints names the webhook endpoints that the admin server has left as subscriptions.
func (c *adminCall) nameEndpoints(nodes []client.TraceNode) []client.TraceNode {
	for i := range nodes {
		if n := &nodes[i]; n.Kind == client.TraceNodeHandler {
			n.Name = strings.Replace(c.endpoints.Label(n.Name), endpointPrefix, "endpoint ", 1)
			if n.Name == endpoints.TopicsConsumer && n.State == "taps only" {
				n.Name = forEndpoints
				n.State = passedOn
			}
		}
	}
	return nodes
}

// maxOtherBranches is the most events of other aggregates that a step shows beside those that were asked for.
const maxOtherBranches = 5

// foldOtherAggregates replaces the branches that have nothing to do with an id by one step, where a step has many, as an
// import does. It adds a note for each such step.
func foldOtherAggregates(nodes []client.TraceNode, id string, notes map[string]string) (kept []client.TraceNode) {
	parents := map[string]string{}
	ownBranch := map[string]bool{} // the steps of the id, and all that followed from them
	leadsTo := map[string]bool{}   // the steps above those
	for _, n := range nodes {
		parents[n.Id] = n.Parent
		own := n.Matches || slices.Contains([]string{n.AggregateId, aggregateName(n.AggregateType, n.AggregateId), n.AggregateType + " " + n.AggregateId}, id)
		ownBranch[n.Id] = own || ownBranch[n.Parent]
		for above := n.Parent; own && above != "" && !leadsTo[above]; above = parents[above] {
			leadsTo[above] = true
		}
	}
	isOther := func(n client.TraceNode) bool {
		return n.Kind == client.TraceNodeEvent && leadsTo[n.Parent] && !leadsTo[n.Id] && !ownBranch[n.Id]
	}
	others := map[string]int{} // by parent
	for _, n := range nodes {
		if isOther(n) {
			others[n.Parent]++
		}
	}
	dropped := map[string]bool{}
	for _, n := range nodes {
		folds := isOther(n) && others[n.Parent] > maxOtherBranches
		dropped[n.Id] = folds || dropped[n.Parent]
		switch standIn := n.Parent + "/others"; {
		case !dropped[n.Id]:
			kept = append(kept, n)
		case folds && notes[standIn] == "":
			notes[standIn] = "--tree shows them"
			name := quantity.Number(others[n.Parent]) + " events of other aggregates"
			kept = append(kept, client.TraceNode{Id: standIn, Parent: n.Parent, Depth: n.Depth, Kind: client.TraceNodeEvent, Name: name, TraceId: n.TraceId})
		}
	}
	return kept
}

package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/eventstate"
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

// The name of the step that copies an event for webhook endpoints, and its state after that.
const (
	forEndpoints = "for webhook endpoints"
	passedOn     = "passed on"
)

// isPassedOn reports whether a step is that of a router, which has given its event to the endpoints' queues. A stored
// row of a published event may say "taps only".
func isPassedOn(n *client.TraceNode) bool {
	return subhealth.IsRouterConsumer(n.Name) && (n.State == eventstate.Handled || n.State == "taps only")
}

// nameEndpoints names the webhook endpoints that the admin server has left as subscriptions.
func (c *adminCall) nameEndpoints(nodes []client.TraceNode) []client.TraceNode {
	for i := range nodes {
		if n := &nodes[i]; n.Kind == client.TraceNodeHandler {
			n.Name = strings.Replace(c.endpoints.Label(n.Name), endpointPrefix, "endpoint ", 1)
			if isPassedOn(n) {
				n.Name = forEndpoints
				n.State = passedOn
			}
		}
	}
	return nodes
}

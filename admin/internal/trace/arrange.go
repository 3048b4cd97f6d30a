package trace

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/message/lineage"
)

// handlerNodeID returns the id of the node for a handler of an event or a command.
func handlerNodeID(c lineage.Cause) string { return c.ID + "/" + c.Tap }

// requestNodeID returns the id of the node that starts a trace.
func requestNodeID(traceID string) string { return "request:" + traceID }

// arrangeByCause returns the steps depth first, the earliest sibling first. It adds a request above the steps that have no
// cause, and a stand-in for each cause that is not among the steps. Its results can be joined and arranged again.
// The steps may come from several outboxes, in any order, and with gaps.
func arrangeByCause(steps []client.TraceNode) []client.TraceNode {
	f := forest{byID: map[string]*client.TraceNode{}, children: map[string][]*client.TraceNode{}, listed: map[string]bool{}}
	var all []*client.TraceNode
	for _, n := range steps {
		if known := f.byID[n.Id]; known != nil {
			known.Matches = known.Matches || n.Matches
			known.Own = known.Own || n.Own
		} else if n.Kind != client.TraceNodeRequest && n.Kind != client.TraceNodeMissing {
			f.byID[n.Id] = &n
			all = append(all, &n)
		}
	}
	slices.SortFunc(all, byTime)
	for _, n := range all {
		f.attach(n)
	}
	for _, n := range all {
		f.breakCycle(n)
	}
	slices.SortFunc(f.requests, byTime)
	f.list = make([]client.TraceNode, 0, len(f.byID))
	for _, request := range f.requests {
		first := len(f.list)
		f.walk(request, 0)
		summarize(&f.list[first], f.list[first+1:])
	}
	return f.list
}

type forest struct {
	byID     map[string]*client.TraceNode
	children map[string][]*client.TraceNode
	requests []*client.TraceNode
	listed   map[string]bool // nodes that are known to descend from a request
	list     []client.TraceNode
}

// byTime puts handlers that have not started last. Event ids tell the order within a transaction.
func byTime(a, b *client.TraceNode) int {
	if a.At.IsZero() != b.At.IsZero() {
		return b.At.Compare(a.At)
	}
	return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Id, b.Id))
}

// attach puts a node below its parent, which it adds if no outbox has reported it.
func (f *forest) attach(n *client.TraceNode) {
	n.Parent = cmp.Or(n.Parent, requestNodeID(n.TraceId))
	f.children[n.Parent] = append(f.children[n.Parent], n)
	if f.byID[n.Parent] != nil {
		return
	}
	parent := &client.TraceNode{Id: n.Parent, TraceId: n.TraceId, At: n.At}
	f.byID[parent.Id] = parent
	if parent.Id == requestNodeID(n.TraceId) {
		parent.Kind = client.TraceNodeRequest
		parent.Name = n.TraceId
		f.requests = append(f.requests, parent)
		return
	}
	id, tap, _ := strings.Cut(parent.Id, "/")
	parent.Kind = client.TraceNodeMissing
	parent.RecordId = id
	// In old releases a tap had no rows, so only the events that it wrote show that it ran.
	if owner := f.byID[handlerNodeID(lineage.Cause{ID: id})]; tap != "" && owner != nil && owner.Kind == client.TraceNodeHandler {
		parent.Kind = client.TraceNodeHandler
		parent.Name = tap
		parent.Tap = true
		parent.Parent = owner.Parent
		parent.TraceId = owner.TraceId
		parent.Outbox = owner.Outbox
	}
	f.attach(parent)
}

// breakCycle moves a node below its request if it is its own ancestor. A writer in SQL can name any cause.
func (f *forest) breakCycle(n *client.TraceNode) {
	path := map[string]bool{}
	for ; n.Kind != client.TraceNodeRequest && !f.listed[n.Id]; n = f.byID[n.Parent] {
		if path[n.Id] {
			f.children[n.Parent] = slices.DeleteFunc(f.children[n.Parent], func(c *client.TraceNode) bool { return c == n })
			n.Parent = ""
			f.attach(n)
		}
		path[n.Id] = true
	}
	for id := range path {
		f.listed[id] = true
	}
}

func (f *forest) walk(n *client.TraceNode, depth int) {
	n.Depth = depth
	f.list = append(f.list, *n)
	slices.SortFunc(f.children[n.Id], byTime)
	for _, child := range f.children[n.Id] {
		child.Own = child.Own || n.Own
		f.walk(child, depth+1)
	}
}

// statesByUrgency lists the states that a request takes from its steps, those that need attention first.
var statesByUrgency = []string{"exhausted", "held", "retrying", "not copied", "pending", "in flight", "scheduled", "handled", "skipped"}

// summarize gives a request the most urgent state of its steps, and the time from the first write to the last end.
func summarize(request *client.TraceNode, steps []client.TraceNode) {
	urgency, end := len(statesByUrgency), request.At
	request.State = ""
	for i := range steps {
		n := &steps[i]
		if u := slices.Index(statesByUrgency, n.State); u >= 0 && u < urgency {
			urgency = u
			request.State = n.State
		}
		if ended := n.At.Add(time.Duration(float64(n.TookMs) * float64(time.Millisecond))); ended.After(end) {
			end = ended
		}
	}
	request.Planned = request.State == "retrying" && onlyPostponed(steps)
	request.TookMs = render.Millis(end.Sub(request.At))
}
